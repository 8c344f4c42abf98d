package claim

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/api/mapreduce"
	"github.com/fanfold/fanfold/sdk/internal/private"
)

const (
	// An export looks again after turnInterval for each one ahead of it, up to maxTurnInterval.
	turnInterval    = 500 * time.Millisecond
	maxTurnInterval = 10 * time.Second
	// A task polls for finishing exports this often before it gives up its slot, which they may need.
	finishingPolls    = 50
	finishingInterval = 20 * time.Millisecond
)

// Take takes the export's turn at a scope, unless it has it. While others are ahead, the error is
// that of sdk.Snooze. admit is called when no other job can change the scope, and may reject the
// export. If two tasks of an export call Take at once, another export may get between them.
//
// The exports that Take does not wait for lose their turns, so that Check fails for them. An export
// without a job waits for none, and none waits for it: nobody could tell when it has died.
func (c Claim) Take(ctx context.Context, scope Scope, admit func() error) error {
	own, others, err := c.read(ctx)
	if err != nil || own.State == holding {
		return err
	}
	own.Scope = scope
	if c.Owner.IsJob() {
		if others, err = c.enter(ctx, own, others); err != nil {
			return err
		}
	}
	if err := c.displace(ctx, others, scope, admit); err != nil || !c.Owner.IsJob() {
		return err
	}
	own.State = holding
	return c.write(ctx, own)
}

// TakePart is Take for a task of a job that knows only its own part of the scope. Other jobs then
// wait for the whole destination, until a call of Take narrows the claim. But only the exports that
// overlap the part lose their turns, so those of other directories can still be retried.
func (c Claim) TakePart(ctx context.Context, part Scope, admit func() error) error {
	own, others, err := c.read(ctx)
	if err != nil || own.State == holding {
		return err
	}
	own.Scope = Scope{Format: part.Format, Dirs: []string{""}, Recursive: true}
	if others, err = c.enter(ctx, own, others); err != nil || len(part.Dirs) == 0 {
		return err
	}
	return c.displace(ctx, others, part, admit)
}

// displace ends the turns of other exports at a scope, if admit agrees.
func (c Claim) displace(ctx context.Context, others []entry, scope Scope, admit func() error) error {
	if err := admit(); private.StaticOf[sdk.Client]().IsPermanent(err) {
		return errors.Join(err, c.Release(ctx))
	} else if err != nil {
		return err
	}
	for _, e := range others {
		if e.State == holding && e.Scope.Overlaps(scope) {
			if err := c.remove(ctx, e.Owner); err != nil {
				return err
			}
		}
	}
	return nil
}

// enter returns the other claims once none is ahead. Of two exports that enter together, at least
// one finds the other's claim after it has written its own. If both do, their tickets decide.
func (c Claim) enter(ctx context.Context, own entry, others []entry) (_ []entry, err error) {
	if own.Owner, err = c.Owner.located(ctx); err != nil {
		return nil, err
	}
	if own.Ticket == 0 {
		for _, e := range others {
			own.Ticket = max(own.Ticket, e.Ticket)
		}
		own.Ticket++
	}
	if err := c.yield(ctx, own, others); err != nil {
		return nil, err
	}
	own.State = entering
	if err := c.write(ctx, own); err != nil {
		return nil, err
	}
	if _, others, err = c.read(ctx); err != nil {
		return nil, err
	}
	return others, c.yield(ctx, own, others)
}

// yield queues the export and returns a snooze, if a live one is ahead of it.
func (c Claim) yield(ctx context.Context, own entry, others []entry) error {
	ahead := slices.DeleteFunc(slices.Clone(others), func(e entry) bool { return !e.isAheadOf(own) })
	first, err := c.firstLive(ctx, ahead, turnTimeout)
	if first == nil {
		return err
	}
	if own.State != waiting {
		sdk.Log(ctx).Info("waiting for another export to the same directories", "other", first.Job)
		own.State = waiting
		if err := c.write(ctx, own); err != nil {
			return err
		}
	}
	return sdk.Snooze(min(time.Duration(len(ahead))*turnInterval, maxTurnInterval))
}

func (e entry) isAheadOf(other entry) bool {
	// Another cluster is most likely one that this has replaced.
	if e.Owner.Cluster != other.Owner.Cluster || !e.Scope.Overlaps(other.Scope) {
		return false
	}
	isEarlier := cmp.Or(cmp.Compare(e.Ticket, other.Ticket), cmp.Compare(e.Owner.ID, other.Owner.ID)) < 0
	return e.State != waiting || isEarlier
}

// Heartbeat shows exports that cannot ask the cluster that this one runs, until stop is called. It
// has a file of its own, because writing the claim could bring back a lost turn. It writes at whole
// minutes, so that a series of short tasks does too.
func (c Claim) Heartbeat(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var beating sync.WaitGroup
	beating.Go(func() {
		for {
			select {
			case <-ctx.Done():
				return
			case now := <-time.After(time.Until(time.Now().Truncate(time.Minute).Add(time.Minute))):
				if found, _ := c.exists(ctx); found { // after an error, the next minute is soon enough
					_ = writeJSON(ctx, c.Destination, heartbeatName(c.Owner), now, false)
				}
			}
		}
	})
	return func() {
		cancel()
		beating.Wait()
	}
}

// ErrLost is the error of Check for a claim that is gone.
var ErrLost = errors.New(mapreduce.TakenOver + ": submit a new job to replace it. " +
	"If there was none, note that all workers have to share this folder")

// Check fails permanently unless the export still has the turn that it took under the given ID.
func (c Claim) Check(ctx context.Context, id string) error {
	if id != c.Owner.ID {
		return sdk.Permanent(errors.New("a fork cannot continue another job's export: fork from the step prepare"))
	}
	if found, err := c.exists(ctx); found || err != nil {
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

// AwaitFinishing waits for the exports that are in Finish. In a job it may return a snooze.
func (c Claim) AwaitFinishing(ctx context.Context) error {
	for polls := 0; polls < finishingPolls || !c.Owner.IsJob(); polls++ {
		_, others, err := c.read(ctx)
		if err != nil {
			return err
		}
		others = slices.DeleteFunc(others, func(e entry) bool { return e.State != finishing })
		if first, err := c.firstLive(ctx, others, finishingTimeout); first == nil {
			return err
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(finishingInterval):
		}
	}
	return sdk.Snooze(turnInterval)
}
