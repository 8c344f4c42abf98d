package outbox

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/fanfold/fanfold/sdk"
)

// Store declares tasks that each make one reversible change to a database; see [Store.Task]. Only a
// worker needs Outbox and DB, so a Store and its tasks can be package variables that clients share:
//
//	var Store outbox.Store
//	var Issue = Store.Task("issue", insert, void)
//
//	Store.Outbox, Store.DB = box, db // in the worker, before Worker.Run
//	worker.Register(Issue)
type Store struct {
	// Outbox names the table of records, which [Outbox.TransactSchema] creates.
	Outbox *Outbox
	// DB is the database. pgx users get one from stdlib.OpenDBFromPool.
	DB *sql.DB

	// UndoNames and ChangeNames let a task that called [Transact] and [Compensate] keep the names
	// that its unfinished jobs use. Their keys are task names; set them before calling Task.
	// UndoNames has the name of the compensation task, by default the task's name followed by
	// "-undo". ChangeNames has the name that was passed to Transact, by default the task's name.
	UndoNames, ChangeNames map[string]string

	once  sync.Once
	chore *sdk.Chore // one for all tasks, so that a worker runs it once
}

// Task declares a task that commits a database change once, paired with the compensation that
// reverses it once. Registering the task with a worker, or a workflow that has it, also registers
// the compensation and the chore that deletes old records ([Outbox.Chore]).
//
// do runs under the rules of [Transact], at the database's default isolation level. Its result is
// the task's, and is recorded with the change. undo receives that record under the rules of
// [Compensate], and is not called if nothing has committed. If undo is nil, the task has no
// compensation.
//
// opts apply to the task. The compensation takes only their queue, priority and timeout, and has
// the default retry policy. Task panics like [sdk.NewTask].
func (s *Store) Task[In, Out any](
	name string,
	do func(context.Context, *sql.Tx, In) (Out, error),
	undo func(context.Context, *sql.Tx, Out) error,
	opts ...sdk.TaskOption,
) *sdk.Task[In, Out] {
	if do == nil {
		panic(fmt.Sprintf("outbox: task %s has no function", name))
	}
	change := cmp.Or(s.ChangeNames[name], name)
	task := sdk.NewTask(name, func(ctx context.Context, in In) (out Out, err error) {
		if err := s.check(); err != nil {
			return out, err
		}
		c := &transactCall[In, Out, *sql.Tx]{name: change, in: in, fn: do, sole: true}
		return c.transact(ctx, s.Outbox, sqlDatabase(s.DB, nil))
	}, opts...).WithChore(s.sharedChore())
	if undo == nil {
		return task
	}
	reverse := func(ctx context.Context, tx *sql.Tx, recorded string, result Out) error {
		if recorded != change {
			return foreignChange(recorded, change)
		}
		return undo(ctx, tx, result)
	}
	undoName := cmp.Or(s.UndoNames[name], name+"-undo")
	return sdk.WithUndo(task, sdk.NewTask(undoName, func(ctx context.Context, u sdk.Undo[In, Out]) (bool, error) {
		if err := s.check(); err != nil {
			return false, err
		}
		return Compensate(ctx, s.Outbox, s.DB, u.Key, reverse)
	}, sdkInternals.CompensationOption(task)))
}

// check returns a retryable error, because the job is not at fault and another worker may run it.
func (s *Store) check() error {
	if s.Outbox == nil || s.DB == nil {
		return errors.New("outbox: this worker has no database: set Store.Outbox and Store.DB before Worker.Run")
	}
	return nil
}

// foreignChange is the error for a record that other code has written under the key of a Store's
// task. It is retryable, so that the job resumes when a worker has the right name.
func foreignChange(recorded, own string) error {
	return fmt.Errorf("outbox: the key has committed the change %q, and this task makes only %q: "+
		"if they are the same, put the recorded name into Store.ChangeNames; "+
		"otherwise let the task's previous code finish this job", recorded, own)
}

// sharedChore is Outbox.Chore for a database that may not be set yet.
func (s *Store) sharedChore() *sdk.Chore {
	s.once.Do(func() {
		s.chore = &sdk.Chore{
			Name:  "delete old records of an outbox.Store",
			Every: time.Hour,
			Do: func(ctx context.Context, c *sdk.Client) error {
				if err := s.check(); err != nil {
					return err
				}
				return s.Outbox.deleteOldRecords(ctx, s.DB, c)
			},
		}
	})
	return s.chore
}
