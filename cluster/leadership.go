package cluster

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/internal/transport"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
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
				stop = i.beginTerm(ctx)
			}
		}
	}
}

func (i *instance) beginTerm(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		i.runTerm(ctx)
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
		select { // Raft may take a moment to notice that it no longer leads
		case <-ctx.Done():
		case <-time.After(50 * time.Millisecond):
		}
	}
}

// runEngine brings the state up to date, and then runs an engine that serves requests.
func (i *instance) runEngine(ctx context.Context) error {
	n := i.node
	// Entries of earlier terms may be committed and not yet applied here. After the barrier they are.
	if err := i.log.wait(ctx, func() raft.Future { return i.raft.Barrier(0) }); err != nil {
		return notLeading(ctx, err)
	}
	n.syncClock(ctx)
	if err := i.initClusterID(ctx); err != nil {
		return err
	}
	e, err := engine.New(engine.Config{Log: i.log, Machine: n.replica.Machine(), Logger: n.logger, Time: n.clock, Calm: n.cfg.Calm, Intake: n.rejectNewJobs, NoGivingWay: n.cfg.NoGivingWay, StrictThrottling: n.cfg.StrictThrottling})
	if err != nil {
		return err
	}
	stopEgress := i.startDeliveries(ctx, e)
	defer stopEgress()
	defer i.startZoneUpdater(ctx, e)()
	n.leading.Store(e)
	defer n.leading.Store(nil)
	n.logger.Info("became leader", "term", i.raft.CurrentTerm())
	return e.Run(ctx)
}

// initClusterID gives a new cluster its ID, 128 random bits in the replicated state. It is the
// first command of the log.
func (i *instance) initClusterID(ctx context.Context) error {
	n := i.node
	if n.replica.Machine().ClusterID() != "" {
		return nil
	}
	var id [transport.ClusterIDLen / 2]byte
	rand.Read(id[:])
	entry, err := fsm.EncodeEntry(0, fsm.FoundCluster(id, i.bootstrapVersion(ctx))) // cluster time starts with the engine
	if err != nil {
		return err
	}
	done := make(chan error, 1)
	i.log.Propose(entry, func(_ *fsm.Result, err error) { done <- err })
	select {
	case err = <-done:
	case <-ctx.Done():
		return ctx.Err()
	}
	if err == nil {
		n.logger.Info("bootstrapped a new cluster", "cluster", hex.EncodeToString(id[:]))
		n.learnClusterID()
	}
	return err
}
