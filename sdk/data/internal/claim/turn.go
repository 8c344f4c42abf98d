package claim

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/api/mapreduce"
)

const (
	// An export looks again after turnInterval for each one ahead of it, up to maxTurnInterval.
	turnInterval    = 500 * time.Millisecond
	maxTurnInterval = 10 * time.Second
	// An export looks for finishing ones every finishingInterval, for up to finishingTimeout.
	finishingInterval = 50 * time.Millisecond
	finishingTimeout  = time.Minute
	heartbeatInterval = 15 * time.Second
)

// Take takes the export's turn at a scope, unless it has it. While others are ahead, a process waits,
// and a job gets the error of sdk.Snooze. admit is called when no other export can change the scope,
// and may reject this one.
//
// The exports that Take does not wait for lose their turns, so that Check fails for them.
func (c Claim) Take(ctx context.Context, scope Scope, admit func() error) error {
	for {
		own, others, err := c.read(ctx)
		if err != nil || own.State == holding {
			return err
		}
		own.Scope = scope
		others, wait, err := c.enter(ctx, own, others)
		switch {
		case err != nil:
			return err
		case wait == 0:
			return c.hold(ctx, scope, others, admit)
		case c.Owner.IsJob():
			return sdk.Snooze(wait)
		}
		if err := Sleep(ctx, wait); err != nil {
			return err
		}
	}
}

// Sleep waits for d, unless ctx ends first.
func Sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-time.After(d):
		return nil
	}
}

// hold ends the turns of other exports at a scope and begins this one's, if admit agrees.
func (c Claim) hold(ctx context.Context, scope Scope, others []entry, admit func() error) error {
	if err := admit(); err != nil {
		return err
	}
	for _, e := range others {
		if e.State == holding && e.Scope.Overlaps(scope) {
			if err := c.remove(ctx, e.Owner); err != nil {
				return err
			}
		}
	}
	return c.write(ctx, entry{State: holding, Scope: scope})
}

// enter returns the other claims if none is ahead, and otherwise how long to wait. Of two exports that
// enter together, at least one finds the other's claim after it has written its own. If both do, their
// tickets decide.
func (c Claim) enter(ctx context.Context, own entry, others []entry) (_ []entry, wait time.Duration, err error) {
	if own.Owner, err = c.Owner.located(ctx); err != nil {
		return nil, 0, err
	}
	if own.Ticket == 0 {
		for _, e := range others {
			own.Ticket = max(own.Ticket, e.Ticket)
		}
		own.Ticket++
	}
	if wait, err = c.yield(ctx, own, others); wait > 0 || err != nil {
		return nil, wait, err
	}
	own.State = entering
	if err := c.write(ctx, own); err != nil {
		return nil, 0, err
	}
	if _, others, err = c.read(ctx); err != nil {
		return nil, 0, err
	}
	wait, err = c.yield(ctx, own, others)
	return others, wait, err
}

// yield queues the export and returns how long to wait, if a live one is ahead of it.
func (c Claim) yield(ctx context.Context, own entry, others []entry) (time.Duration, error) {
	ahead := slices.DeleteFunc(slices.Clone(others), func(e entry) bool { return !e.isAheadOf(own) })
	first, err := c.firstLive(ctx, ahead, turnTimeout)
	if first == nil {
		return 0, err
	}
	if own.State != waiting {
		log := slog.Default()
		if c.Owner.IsJob() {
			log = sdk.Log(ctx)
		}
		log.Info("waiting for another export to the same directories", "other", cmp.Or(first.Job, first.Host))
		own.State = waiting
		err = c.write(ctx, own)
	}
	return min(time.Duration(len(ahead))*turnInterval, maxTurnInterval), err
}

func (e entry) isAheadOf(other entry) bool {
	// Another cluster is most likely one that this has replaced.
	isOfOtherCluster := e.Owner.IsJob() && other.Owner.IsJob() && e.Owner.Cluster != other.Owner.Cluster
	if isOfOtherCluster || !e.Scope.Overlaps(other.Scope) {
		return false
	}
	isEarlier := cmp.Or(cmp.Compare(e.Ticket, other.Ticket), cmp.Compare(e.Owner.ID, other.Owner.ID)) < 0
	return e.State != waiting || isEarlier
}

// GiveUpTurn lets others go first. The export keeps its staged files.
func (c Claim) GiveUpTurn(ctx context.Context) error { return c.write(ctx, entry{State: staging}) }

// Heartbeat shows exports that cannot ask the cluster that this one runs, until stop is called. It
// has a file of its own, because writing the claim could bring back a lost turn.
func (c Claim) Heartbeat(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var beating sync.WaitGroup
	beating.Go(func() {
		for Sleep(ctx, heartbeatInterval) == nil {
			if found, _ := c.exists(ctx); found { // after an error, the next one is soon enough
				_ = writeJSON(ctx, c.Destination, heartbeatName(c.Owner), time.Now(), false)
			}
		}
	})
	return func() {
		cancel()
		beating.Wait()
	}
}

// ErrLost is the error of Check for a turn that is gone.
var ErrLost = errors.New(mapreduce.TakenOver + ": export again to replace it")

// Check fails permanently unless the export has its turn.
func (c Claim) Check(ctx context.Context) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if state, err := c.state(ctx); state == holding || err != nil {
		return err
	}
	return sdk.Permanent(ErrLost)
}

// Finish ends the export's turn, calls succeed and releases the claim.
//
// succeed looks for markers and then writes _SUCCESS. Between the two, another export could place a
// marker, remove _SUCCESS and change a part. So that one calls AwaitFinishing after its markers.
func (c Claim) Finish(ctx context.Context, succeed func() error) error {
	if err := c.write(ctx, entry{State: finishing}); err != nil {
		return err
	}
	return errors.Join(succeed(), c.Release(ctx))
}

// AwaitFinishing waits for the exports that are in Finish. It cannot snooze, because a canceled job
// would not continue. So it has a limit: the other export may be waiting for this task's slot.
func (c Claim) AwaitFinishing(ctx context.Context) error {
	for began := time.Now(); time.Since(began) < finishingTimeout; {
		_, others, err := c.read(ctx)
		if err != nil {
			return err
		}
		others = slices.DeleteFunc(others, func(e entry) bool { return e.State != finishing })
		if first, err := c.firstLive(ctx, others, finishingTimeout); first == nil {
			return err
		}
		if err := Sleep(ctx, finishingInterval); err != nil {
			return err
		}
	}
	return nil
}
