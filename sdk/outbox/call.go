package outbox

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/internal/txtracker"
	"github.com/fanfold/fanfold/sdk/internal/worker"
)

// A transaction that loses against another one is repeated. Contention that outlasts these limits
// is left to the task's retry policy.
const (
	maxTries   = 10
	firstPause = 5 * time.Millisecond
	maxPause   = 500 * time.Millisecond
)

// call is what a call of Transact and one of Compensate have in common.
type call[Tx any] struct {
	box  *Outbox
	db   database[Tx]
	what string // for errors
	task txtracker.Task
}

// insideKey marks the context that the application's function receives.
type insideKey struct{}

// invalid returns the error for a mistake in the application's code.
func invalid(format string, args ...any) error {
	return sdk.Permanent(fmt.Errorf("%w: %s", sdk.ErrInvalid, fmt.Sprintf(format, args...)))
}

// wrap names the call in an error of this package. The errors of the application's function are
// returned as they are.
func (c *call[Tx]) wrap(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("outbox: %s: %w", c.what, err)
}

// enter checks the caller and reserves the database for this call, until leave.
func (c *call[Tx]) enter(ctx context.Context) (err error) {
	if c.box == nil {
		return invalid("the outbox is nil")
	}
	if c.db.err != nil {
		return c.db.err
	}
	attempt, ok := worker.Find(ctx)
	if !ok {
		return sdk.Permanent(fmt.Errorf("%w: the context is not that of a task", sdk.ErrInvalid))
	}
	if c.task, err = attempt.Committer(ctx); err != nil {
		return err
	}
	// A nested call would wait for the lock of the outer one until that times out, and then commit
	// alone.
	const overlap = "another call of Transact or Compensate is running in this attempt; " +
		"make the calls one after another, or make both changes in one function"
	if ctx.Value(insideKey{}) == c.task.Key {
		return invalid(overlap)
	}
	if _, running := c.task.Attempt.Running.LoadOrStore(c.db.identity, true); running {
		return invalid(overlap)
	}
	return nil
}

func (c *call[Tx]) leave() { c.task.Attempt.Running.Delete(c.db.identity) }

// conflict returns the error for a record that contradicts the attempt. The record shows that the
// key has had an effect, so the attempt must not pass for a rejection.
func (c *call[Tx]) conflict(format string, args ...any) error {
	err := sdk.Permanent(c.wrap(fmt.Errorf("%w: %s", sdk.ErrConflict, fmt.Sprintf(format, args...))))
	c.task.Attempt.NoteCommit()
	c.task.Attempt.SetConflict(err)
	return err
}

// strayClaim is the conflict with a claim that was committed without its release.
func (c *call[Tx]) strayClaim(key string) error {
	return c.conflict("an earlier attempt committed its transaction itself, so its change has no record: "+
		"reverse that change by hand, because a retry makes it again, and then set the column claims of "+
		"the record with key %s to 0", key)
}

// body is the work of one transaction, which commits unless body fails.
//
// That includes a repeated attempt, which only needs to read the record. The record may be that of
// a commit whose wait for a synchronous standby was canceled: it is visible, but a failover would
// lose it. A commit that has written something waits for all earlier WAL, and so confirms it.
type body[Tx any] func(ctx context.Context, app Tx, tx driverTx) error

// run runs work in a transaction, and again after a serialization failure or a deadlock. Above READ
// COMMITTED, that is also how the loser of two simultaneous attempts gets to see the winner's
// record.
func (c *call[Tx]) run(ctx context.Context, work body[Tx]) error {
	ctx = context.WithValue(ctx, insideKey{}, c.task.Key)
	pause := firstPause
	for try := 1; ; try++ {
		err := c.try(ctx, work)
		if !lostRace(err) {
			return err
		}
		if try == maxTries { // %v, because the function may have marked the error as permanent
			return c.wrap(fmt.Errorf("the transaction was aborted %d times: %v", maxTries, err))
		}
		select {
		case <-ctx.Done():
			return c.wrap(context.Cause(ctx))
		case <-time.After(pause/2 + rand.N(pause/2)):
		}
		pause = min(2*pause, maxPause)
	}
}

func lostRace(err error) bool {
	state := sqlState(err)
	return state == serializationFailure || state == deadlockDetected
}

func (c *call[Tx]) try(ctx context.Context, work body[Tx]) error {
	app, tx, err := c.db.begin(ctx)
	if err != nil {
		return c.wrap(err)
	}
	committing := false
	defer func() { // also after a panic
		if !committing {
			c.rollback(ctx, tx)
		}
	}()
	if err := work(ctx, app, tx); err != nil {
		return err
	}
	committing = true
	c.task.Attempt.NoteCommit() // beforehand, because the response may be lost
	err = tx.commit(ctx)
	if err == nil {
		// When the context ends, the driver cancels the wait for the standby, and PostgreSQL reports
		// success with only a warning.
		err = context.Cause(ctx)
	}
	switch {
	case err == nil:
		return nil
	case lostRace(err), strings.HasPrefix(sqlState(err), constraintViolations):
		c.task.Attempt.WithdrawCommit()
		return c.wrap(fmt.Errorf("commit: %w", err))
	default:
		return c.wrap(fmt.Errorf("commit: outcome unknown until the next attempt reads the record: %w", err))
	}
}

func (c *call[Tx]) rollback(ctx context.Context, tx driverTx) {
	// pgx closes a connection whose rollback has a canceled context.
	cleanup, cancel := context.WithTimeout(context.WithoutCancel(ctx), defaultLease)
	defer cancel()
	if wasEnded(tx.rollback(cleanup)) && ctx.Err() == nil { // the function may have committed
		c.task.Attempt.NoteCommit()
	}
}
