package cluster

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/internal/transport"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// The state machine cannot tell a bug from damage to its own disk: a record that is missing causes
// the same panic as a reference that a bug left behind. A bug must not stop every node, and damage
// must not be acknowledged. Only the other replicas know which it is.
//
// So an entry with an internal error takes effect only after a majority of the voters have had the
// same error. The node waits inside Apply, where no reader, worker or webhook can see the entry
// yet. If a majority had another outcome, the node stops with the entry unapplied.
//
// The price is a pause of about 100 ms for such an entry, until the followers learn of its commit.

const (
	// confirmWait is how long a node waits for voters that do not respond or make no progress.
	confirmWait = 5 * time.Second
	// confirmPoll is the pause between two questions to a voter that has not reached the entry.
	confirmPoll = 10 * time.Millisecond
	// listedIncidents is how many internal errors the status of a node lists.
	listedIncidents = 20
)

// confirmIncidents implements fsm.Options.ConfirmIncidents.
func (n *Node) confirmIncidents(own []fsm.Incident, alive func()) error {
	n.applyingIncidents.Store(&own)
	if n.divergedAt() != 0 { // it is known to differ, and serves no clients
		return nil
	}
	ctx, index := n.replicating, own[0].Index
	i := n.instance.Load()
	for ; i == nil; i = n.instance.Load() { // Raft is starting
		if !sleep(ctx.Done(), confirmPoll) {
			return ctx.Err()
		}
	}
	poll := i.pollIncidents(ctx, own, alive)
	switch {
	case poll.confirmed():
		return nil
	case poll.refuted:
		n.fail(ExitCorruption, fmt.Sprintf("log entry %d caused an internal error on this node that a majority (%s) did not have, "+
			"so its state is damaged or its binary has a bug of its own. The entry was not applied",
			index, strings.Join(poll.different, ", ")))
		return context.Canceled
	case ctx.Err() != nil:
		return ctx.Err()
	case len(poll.different) >= poll.same && len(poll.different) > 0:
		return i.yieldDisputed(ctx, index, poll.different, alive)
	}
	n.logger.Warn("too few voters respond to confirm an internal error; applying the entry. Check that the nodes reach "+
		"each other's API addresses, and run `fanfold cluster hash`", "index", index)
	return nil
}

// yieldDisputed handles an internal error that other voters did not have, when they are no
// majority. The quorum may need this node, so it keeps voting, as a diverged node does. As the
// leader, it gives up leadership before it applies the entry.
func (i *instance) yieldDisputed(ctx context.Context, index uint64, different []string, alive func()) error {
	i.node.markDiverged(index, different) // guardTerm transfers leadership
	alive()
	if i.awaitStepDown(ctx, i.raft.CurrentTerm(), 4*confirmWait) {
		return nil
	}
	if ctx.Err() == nil {
		i.node.fail(ExitDivergence, "this node could not give up leadership, and "+i.node.divergence())
	}
	return context.Canceled
}

// incidentPoll is what the voters said of one entry.
type incidentPoll struct {
	voters    int
	same      int      // voters that had this node's errors, including itself
	different []string // voters that had another outcome
	refuted   bool     // a majority had one other outcome
}

func (p incidentPoll) confirmed() bool { return 2*p.same > p.voters }

// pollIncidents asks the voters for their outcome of the entry at which this node had the errors in
// own. It returns when a majority agrees, all have answered, or confirmWait has passed. That time
// is reset while a voter is catching up. It is also reset while this node has no leader: waiting
// then blocks nothing, and a partition that hides the voters must not decide the outcome.
func (i *instance) pollIncidents(ctx context.Context, own []fsm.Incident, alive func()) (poll incidentPoll) {
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	servers := i.raft.GetConfiguration().Configuration().Servers
	answers := make(chan incidentAnswer, len(servers))
	var progressed atomic.Bool
	for _, s := range servers {
		if s.Suffrage != raft.Voter {
			continue
		}
		poll.voters++
		if s.ID == i.conf.LocalID {
			poll.same++
		} else {
			asking.Go(func() { i.node.askIncidents(ctx, s, own, &progressed, answers) })
		}
	}
	tick := time.NewTicker(confirmWait / 10)
	defer tick.Stop()
	outcomes := map[string]int{}
	for since := time.Now(); !poll.confirmed() && !poll.refuted && poll.same+len(poll.different) < poll.voters; {
		select {
		case a := <-answers:
			if a.same {
				poll.same++
				continue
			}
			poll.different = append(poll.different, a.id)
			slices.Sort(poll.different)
			outcomes[a.outcome]++
			poll.refuted = 2*outcomes[a.outcome] > poll.voters
		case <-tick.C:
			alive()
			if _, leader := i.raft.LeaderWithID(); progressed.Swap(false) || leader == "" {
				since = time.Now()
			} else if time.Since(since) >= confirmWait {
				return poll
			}
		case <-ctx.Done():
			return poll
		}
	}
	return poll
}

// incidentAnswer is a voter's outcome of an entry.
type incidentAnswer struct {
	id      string
	same    bool
	outcome string // its errors at the entry, for comparison with those of other voters
}

// askIncidents polls a voter until it has reached the entry, and sends its answer. A voter that has
// diverged cannot contradict this node.
func (n *Node) askIncidents(ctx context.Context, s raft.Server, own []fsm.Incident, progressed *atomic.Bool, to chan<- incidentAnswer) {
	_, address := transport.SplitAddress(s.Address)
	var applied uint64
	for pause := time.Duration(0); sleep(ctx.Done(), pause); pause = min(max(confirmPoll, pause*5/4), 10*confirmPoll) {
		call, cancel := context.WithTimeout(ctx, quickStatusTimeout)
		status, err := n.client(address).ClusterStatus(call, &apiv1.ClusterStatusRequest{WithInternalErrors: true})
		cancel()
		if err != nil || status.GetNodeId() != string(s.ID) || status.GetClusterId() != n.ClusterID() {
			continue
		}
		if answer, reached := compareIncidents(own, status); reached {
			if answer.same || status.GetDivergedIndex() == 0 {
				to <- answer
			}
			return
		}
		if applied != 0 && status.GetAppliedIndex() > applied {
			progressed.Store(true)
		}
		applied = status.GetAppliedIndex()
	}
}

// compareIncidents compares this node's errors at one entry with those in another node's status.
// reached is false if that node has not run the entry yet.
func compareIncidents(own []fsm.Incident, status *apiv1.ClusterStatusResponse) (answer incidentAnswer, reached bool) {
	index, listed := own[0].Index, status.GetInternalErrors()
	describe := func(action, operation, subject string) string {
		return fmt.Sprintf("%q %q %q", action, operation, subject)
	}
	var ours, theirs []string
	for _, i := range own {
		ours = append(ours, describe(i.Action.String(), i.Operation, i.Subject))
	}
	reached = status.GetAppliedIndex() >= index
	for _, e := range listed {
		reached = reached || e.GetIndex() >= index
		if e.GetIndex() == index {
			theirs = append(theirs, describe(e.GetAction(), e.GetOperation(), e.GetSubject()))
		}
	}
	if len(listed) >= listedIncidents && listed[0].GetIndex() >= index { // later errors have displaced some or all
		ours = ours[max(0, len(ours)-len(theirs)):]
	}
	return incidentAnswer{id: status.GetNodeId(), same: slices.Equal(ours, theirs), outcome: strings.Join(theirs, "\n")}, reached
}
