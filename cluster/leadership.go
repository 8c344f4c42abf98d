package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/internal/bulk"
	"github.com/fanfold/fanfold/cluster/internal/diskpressure"
	"github.com/fanfold/fanfold/cluster/internal/webhooksender"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/sdk/webhook"
)

// lead follows this node's leadership until ctx is done. Each term runs under its own context, and
// the next begins only after it has ended.
//
// Raft's LeaderCh holds only the newest change, so waiting here never blocks Raft, and two
// consecutive "leader" values mean a new term. NotifyCh is no alternative, because a slow reader of
// it stops Raft (hashicorp/consul #6852).
func (i *instance) lead(ctx context.Context) {
	stop := func() {}
	for {
		select {
		case <-ctx.Done():
			stop()
			return
		case leading := <-i.raft.LeaderCh():
			stop()
			stop = func() {}
			if leading {
				stop = spawn(ctx, i.runTerm)
			}
		}
	}
}

// spawn calls run in a new goroutine. stop cancels its context and waits for it to return.
func spawn(ctx context.Context, run func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		run(ctx)
	}()
	return func() {
		cancel()
		<-ended
	}
}

// runTerm runs engines while this node leads, usually just one. A proposal with an unknown outcome
// stops an engine. The next engine starts after a barrier, when the outcome is known.
func (i *instance) runTerm(ctx context.Context) {
	logger := i.node.logger
	defer i.guardTerm(ctx)()
	for ctx.Err() == nil && i.raft.State() == raft.Leader {
		err := i.runEngine(ctx)
		switch {
		case ctx.Err() != nil:
			return
		case errors.Is(err, engine.ErrOutcomeUnknown), errors.Is(err, engine.ErrNotLeader):
			logger.Info("engine stopped; it restarts if this node is still the leader", "cause", err)
		default:
			i.node.fail(ExitInvariant, fmt.Sprintf("the engine stopped: %v", err))
			return
		}
		sleep(ctx.Done(), 50*time.Millisecond) // Raft may take a moment to notice that it is not the leader
	}
}

// runEngine brings the state up to date, and then runs an engine that serves requests.
func (i *instance) runEngine(ctx context.Context) error {
	n, term := i.node, i.raft.CurrentTerm()
	// Entries of earlier terms may be committed and not yet applied here. After the barrier they are.
	if err := i.barrier(ctx); err != nil {
		return notLeading(ctx, err)
	}
	n.syncClock(ctx)
	if err := i.initClusterID(ctx); err != nil {
		return err
	}
	return i.whileUnblocked(ctx, func(ctx context.Context) error { return i.serve(ctx, term) })
}

// serve runs an engine and the leader's background work.
func (i *instance) serve(ctx context.Context, term uint64) error {
	n := i.node
	pauser := diskpressure.Pauser{Log: termLog{i.log, term}, Monitor: n.disk}
	e, err := engine.New(engine.Config{
		Log: pauser, Machine: n.replica.Machine(), Logger: n.logger, Time: n.clock, Reliable: n.cfg.Reliable,
		Intake: n.disk.RejectNewJobs, ResultIntake: n.disk.RejectResult,
		NoGivingWay: n.cfg.NoGivingWay, StrictThrottling: n.cfg.StrictThrottling,
	})
	if err != nil {
		return err
	}
	defer spawn(ctx, func(ctx context.Context) { i.runDuties(ctx, e) })()
	defer spawn(ctx, func(ctx context.Context) { pauser.Run(ctx, e) })()
	n.leading.Store(e)
	defer n.leading.Store(nil)
	n.logger.Info("became leader", "term", term)
	if err := e.CheckUpgraded(); err != nil {
		n.logger.Warn("no jobs run until the upgrade is finished", "cause", err)
	}
	if err := e.CheckResumed(); err != nil {
		n.logger.Warn("no jobs run until the cluster is resumed", "cause", err)
	}
	return e.Run(ctx)
}

// runDuties runs the leader's background work for jobs until ctx is done. It waits for an engine
// that is not suspended, because a webhook is sent before its delivery is recorded, and would be
// sent again and again.
func (i *instance) runDuties(ctx context.Context, e *engine.Engine) {
	select {
	case <-e.Upgraded():
	case <-ctx.Done():
		return
	}
	n := i.node
	defer spawn(ctx, func(ctx context.Context) { bulk.Run(ctx, e, n.replica.Machine(), n.clock, n.logger) })()
	select {
	case <-e.Resumed(): // until then, only an operator's new bulk operations run
	case <-ctx.Done():
		return
	}
	defer i.startDeliveries(ctx, e)()
	defer i.startZoneUpdater(ctx, e)()
	<-ctx.Done()
}

// TransferLeadership makes another voter the leader. If to is "", it picks the best of the
// available ones. The cluster accepts no writes during a transfer, so a target that could not take
// over is rejected beforehand.
func (n *Node) TransferLeadership(ctx context.Context, to string) error {
	i, err := n.leader()
	if err != nil || to == n.cfg.NodeID {
		return err
	}
	target, err := n.chooseSuccessor(ctx, i, to)
	if err != nil {
		return err
	}
	err = i.transferTo(ctx, target)
	if err != nil && ctx.Err() == nil && i.leads() {
		return refusal(fsm.CodeConflict, "node %s remains the leader: node %s did not take over (%v); try again",
			n.cfg.NodeID, target.ID, err)
	}
	return err
}

// chooseSuccessor returns the voter with the ID to, or the best one if that is "". It probes them,
// and fails unless the voter could take over.
func (n *Node) chooseSuccessor(ctx context.Context, i *instance, to string) (raft.Server, error) {
	var none raft.Server
	servers, _ := i.members()
	candidates := n.votersBesideSelf(servers)
	if s, known := member(servers, to); known {
		if s.Suffrage != raft.Voter {
			return none, refusal(fsm.CodeConflict,
				"node %s is a non-voter until it has caught up, and cannot lead yet: try again later", to)
		}
		candidates = []raft.Server{s}
	} else if to != "" {
		return none, unknownNodeError(servers, to)
	}
	if len(candidates) == 0 {
		return none, refusal(fsm.CodeConflict,
			"node %s is the only voter, so leadership cannot be transferred", n.cfg.NodeID)
	}
	candidates = slices.DeleteFunc(candidates, n.knownDiverged)
	if len(candidates) == 0 {
		return none, refusal(fsm.CodeConflict, "node %s remains the leader: a node whose state has diverged "+
			"cannot lead, and `fanfold doctor` says how to replace it", n.cfg.NodeID)
	}
	available, reasons := n.checkAvailable(ctx, i, candidates)
	if len(available) == 0 {
		return none, refusal(fsm.CodeConflict, "node %s remains the leader: %s; fix that first, or choose another node",
			n.cfg.NodeID, strings.Join(reasons, ", "))
	}
	return n.bestSuccessor(available), nil
}

// votersBesideSelf returns the other voters among the members.
func (n *Node) votersBesideSelf(servers []raft.Server) []raft.Server {
	return slices.DeleteFunc(slices.Clone(servers), func(s raft.Server) bool {
		return s.Suffrage != raft.Voter || string(s.ID) == n.cfg.NodeID
	})
}

const (
	// lateTransferWait is how long a transfer may take effect after Raft has given up on it.
	lateTransferWait = 3 * time.Second
	// stepDownPoll is how often a node that is giving up leadership checks whether it has.
	stepDownPoll = 20 * time.Millisecond
)

// transferTo asks a voter to take over, and returns nil if this node has given up leadership.
// Raft's error does not decide that: it reports a timeout when a slow disk, here or at the target,
// delays an election that is under way.
func (i *instance) transferTo(ctx context.Context, target raft.Server) error {
	term := i.raft.CurrentTerm()
	err := i.log.wait(ctx, func() raft.Future { return i.raft.LeadershipTransferToServer(target.ID, target.Address) })
	if err == nil || errors.Is(err, engine.ErrNotLeader) { // the latter: it has not begun
		return err
	}
	if !i.leads() { // the election has begun, and this node's disk delays its part
		return nil
	}
	if !i.awaitStepDown(ctx, term, lateTransferWait) || i.awaitLeader(ctx, lateTransferWait) == i.conf.LocalID {
		return cmp.Or(ctx.Err(), err)
	}
	return nil
}

// awaitLeader returns the leader's ID as soon as there is one, or "" after limit.
func (i *instance) awaitLeader(ctx context.Context, limit time.Duration) raft.ServerID {
	for began := time.Now(); ; {
		if _, leader := i.raft.LeaderWithID(); leader != "" || time.Since(began) >= limit || !sleep(ctx.Done(), stepDownPoll) {
			return leader
		}
	}
}

// awaitStepDown waits until this node does not lead in term, and reports whether that happened
// within limit.
func (i *instance) awaitStepDown(ctx context.Context, term uint64, limit time.Duration) bool {
	for began := time.Now(); i.leads() && i.raft.CurrentTerm() == term; {
		if time.Since(began) >= limit || !sleep(ctx.Done(), stepDownPoll) {
			return false
		}
	}
	return true
}

// startDeliveries sends outgoing webhooks for one term. stop ends that and waits.
func (i *instance) startDeliveries(ctx context.Context, e *engine.Engine) (stop func()) {
	n := i.node
	guard := &webhook.Guard{Allow: n.cfg.WebhookAllow, Resolve: n.cfg.WebhookResolve, Dial: n.cfg.WebhookDial}
	machine, sender := n.replica.Machine(), webhook.NewSender(guard, n.now)
	return spawn(ctx, func(ctx context.Context) {
		webhooksender.Run(ctx, e, machine, sender, n.cfg.plan().Deliveries, n.clock, n.logger)
	})
}
