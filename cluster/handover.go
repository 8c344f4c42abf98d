package cluster

import (
	"context"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// Raft keeps a leader for as long as its outgoing connections work. If a firewall closes its API
// port, it therefore keeps leading, although no job can reach it. Such a leader hands over.
//
// To its followers, an overloaded leader looks the same: their polls time out. But its load would
// follow the leadership, and every transfer would add to it. The leader can tell the difference,
// because under overload the polls still arrive. For overload that keeps even them out, the pause
// between handovers grows.

const (
	// pollHeader marks a member's request for the status of another.
	pollHeader = "Fanfold-Poll"
	// uncallableChecks is how many consecutive checks, one a second, must find the leader uncallable.
	uncallableChecks = 3
	// maxLeaseHold is for how long such a leader keeps its workers' leases from expiring. Workers may
	// reach a leader that no voter can, so one that finds no successor must notice their deaths again.
	maxLeaseHold = 30 * time.Second
	// The pause after an attempt to hand over doubles from minHandoverPause to maxHandoverPause, and
	// starts again after handoverMemory without one.
	minHandoverPause = 10 * time.Second
	maxHandoverPause = 10 * time.Minute
	handoverMemory   = time.Hour
)

// handover transfers leadership away from a node whose API the other voters cannot call.
type handover struct {
	node       *Node
	polledAt   atomic.Pointer[time.Time] // when a member's poll last arrived; nil: never
	uncallable atomic.Bool               // this node leads, and should not

	// Owned by Run.
	triedAt   time.Time     // when the last attempt ended
	succeeded bool          // whether that attempt did
	pause     time.Duration // from triedAt to the next attempt
	holds     []func()      // release the sessions that holdLeases has held
}

// countPolls notes the arrival of members' polls, before anything can delay or reject them.
func (h *handover) countPolls(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get(pollHeader) != "" {
			h.notePoll()
			defer h.notePoll() // the member sends its next poll only after this one
		}
		next.ServeHTTP(w, r)
	})
}

func (h *handover) notePoll() {
	now := time.Now()
	h.polledAt.Store(&now)
}

func (h *handover) polledSince(t time.Time) bool {
	at := h.polledAt.Load()
	return at != nil && at.After(t)
}

// Run watches this node's terms as the leader until ctx is done.
func (h *handover) Run(ctx context.Context) error {
	for checks := 0; sleep(ctx.Done(), peerPollInterval); h.node.waitWhileReliable(ctx) {
		checks++
		if !h.leadsUncallable() {
			checks = 0
		}
		if checks == 1 {
			h.holdLeases()
		} else if checks == 0 || time.Duration(checks)*peerPollInterval > maxLeaseHold {
			h.releaseLeases()
		}
		h.uncallable.Store(checks >= uncallableChecks)
		if checks == uncallableChecks {
			h.node.logger.Warn("no other voter can call this leader's API, so it gives up leadership if it can: "+
				"check the firewall and --api-advertise", "address", h.node.cfg.APIAdvertise)
		}
		if checks >= uncallableChecks && h.due() {
			h.try(ctx)
		}
	}
	return nil
}

// leadsUncallable reports whether this node leads, no poll reaches it, and the voters that it hears
// all confirm that. Their word is needed because the polls of release 0.7 have no header.
func (h *handover) leadsUncallable() bool {
	i, err := h.node.leader()
	if err != nil || h.polledSince(time.Now().Add(-peerStatusTTL)) {
		return false
	}
	servers, _ := i.members()
	heard := false
	for _, s := range servers {
		peer, fresh := h.node.peers.get(string(s.ID))
		if !fresh || s.Suffrage != raft.Voter {
			continue
		}
		if peer.hearsUs {
			return false
		}
		heard = true
	}
	return heard
}

// holdLeases stops counting the workers' silence, which is this leader's fault. They would otherwise
// lose their tasks just before the handover, and an at-most-once task would fail.
func (h *handover) holdLeases() {
	e, leads := h.node.Leading()
	if !leads {
		return
	}
	v := h.node.Machine().View()
	defer v.Close()
	sessions, err := v.Sessions()
	if err != nil {
		h.node.logger.Warn("cannot list the workers, so their leases may expire", "error", err)
	}
	for _, s := range sessions {
		h.holds = append(h.holds, e.Hold(s.ID))
	}
}

func (h *handover) releaseLeases() {
	for _, release := range h.holds {
		release()
	}
	h.holds = nil
}

// due reports whether the pause is over. A node that no poll has reached since it handed over, even
// as a follower, has a closed port and not too much load. It need not wait when it is elected again.
func (h *handover) due() bool {
	stillClosed := h.succeeded && !h.polledSince(h.triedAt)
	return stillClosed || time.Since(h.triedAt) >= h.pause
}

// try transfers leadership to a voter whose API responds. Finding none disturbs nobody, so only a
// transfer that has begun is followed by a pause.
func (h *handover) try(ctx context.Context) {
	n := h.node
	i, err := n.leader()
	if err != nil {
		return
	}
	target, err := n.chooseSuccessor(ctx, i, "")
	if err != nil {
		n.logger.Debug("no voter can take over yet", "error", err)
		return
	}
	if time.Since(h.triedAt) > handoverMemory {
		h.pause = 0
	}
	h.pause = min(max(2*h.pause, minHandoverPause), maxHandoverPause)
	err = i.transferTo(ctx, target)
	h.triedAt = time.Now()
	h.succeeded = err == nil
	if err != nil && ctx.Err() == nil {
		n.logger.Warn("could not transfer leadership", "to", target.ID, "retry_in", h.pause, "error", err)
	}
}
