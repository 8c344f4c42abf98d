package cluster

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/fanfold/fanfold/engine"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

const (
	// clockTolerance is the clock skew above which a warning is logged.
	clockTolerance = time.Second
	// maxClockRoundTrip is the longest round trip that still gives a usable clock reading.
	maxClockRoundTrip = 500 * time.Millisecond
)

// peerTime is the time that another member reported.
type peerTime struct {
	clock         engine.Reading // its own wall clock; zero if not reported or the response was too slow
	nowMS, wallMS int64          // its view of the cluster's elapsed and wall time; 0 if it has none
	leads         bool
}

func peerTimeOf(s *apiv1.ClusterStatusResponse, roundTrip time.Duration) (t peerTime) {
	if s.GetNowMs() == 0 || roundTrip > maxClockRoundTrip {
		return t
	}
	since := roundTrip.Milliseconds() / 2
	t.clock = engine.Reading{WallMS: s.GetNowMs() + since, At: engine.Uptime()}
	if s.GetElapsedMs() != 0 {
		t.nowMS, t.wallMS = s.GetElapsedMs()+since, s.GetWallMs()+since
	}
	t.leads = s.GetLeaderId() == s.GetNodeId()
	return t
}

// recordPeer stores another member's status and passes its time to the cluster clock.
func (n *Node) recordPeer(peer peerStatus) {
	n.peers.put(peer)
	if peer.time.nowMS != 0 {
		n.clock.Hear(peer.time.nowMS, peer.time.wallMS, peer.time.leads)
	}
}

// reachTime advances this node's view of the elapsed time to that of an applied entry. The view
// lags if the machine was suspended together with its clock. If the node were elected before it
// next asks the leader, the cluster's time would omit the election.
func (n *Node) reachTime(entryMS int64) {
	if nowMS, wallMS, known := n.clock.Times(); known && entryMS > nowMS {
		n.clock.Hear(entryMS, wallMS+entryMS-nowMS, true)
	}
}

// otherClocks returns the readings of the other members' clocks, and the number of those members.
func (n *Node) otherClocks() (readings []engine.Reading, members int) {
	for _, peer := range n.peers.all() {
		if peer.time.clock != (engine.Reading{}) {
			readings = append(readings, peer.time.clock)
		}
	}
	return readings, len(n.otherMembers())
}

// syncClock asks the other members for the cluster time if this node does not know it yet, which
// happens when it is elected right after starting.
func (n *Node) syncClock(ctx context.Context) {
	if _, _, known := n.clock.Times(); known {
		return
	}
	ctx, cancel := context.WithCancel(ctx)
	var asking sync.WaitGroup
	defer asking.Wait()
	defer cancel()
	for _, address := range n.otherMembers() {
		asking.Go(func() {
			if peer, err := n.fetchPeerStatus(ctx, address); err == nil {
				n.recordPeer(peer)
			}
		})
	}
	n.clock.Ready(ctx)
}

// now returns the cluster's wall time, or the local time while that is unknown.
func (n *Node) now() time.Time {
	if _, wallMS, known := n.clock.Times(); known {
		return time.UnixMilli(wallMS)
	}
	return n.cfg.Now()
}

// clocksAhead returns how far each member's clock is ahead of the cluster's wall time, as far as
// this node knows.
func (n *Node) clocksAhead() map[string]time.Duration {
	_, wallMS, known := n.clock.Times()
	if !known {
		return nil
	}
	ahead := map[string]time.Duration{n.cfg.NodeID: time.Duration(n.cfg.Now().UnixMilli()-wallMS) * time.Millisecond}
	up := engine.Uptime()
	for _, peer := range n.peers.all() {
		if r := peer.time.clock; r != (engine.Reading{}) {
			ahead[peer.id] = time.Duration(r.WallMS-wallMS)*time.Millisecond + up - r.At
		}
	}
	return ahead
}

// skewedClocks is the set of members whose clock skew has been logged.
type skewedClocks map[string]bool

// logChanges logs the clocks that have become skewed or are in sync again. A follower reports only
// its own clock, and the leader all of them.
func (w skewedClocks) logChanges(logger *slog.Logger, self string, leads bool, ahead map[string]time.Duration) {
	for id, by := range ahead {
		off := max(by, -by)
		switch {
		case id != self && !leads:
			delete(w, id)
		case off > clockTolerance && !w[id]:
			w[id] = true
			logger.Warn("node clock is skewed; cluster time follows the majority: synchronize it with NTP",
				"member", id, "ahead", by.Round(100*time.Millisecond))
		case off < clockTolerance/2 && w[id]:
			delete(w, id)
			logger.Info("node clock is in sync again", "member", id)
		}
	}
}
