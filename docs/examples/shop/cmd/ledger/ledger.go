package main

import (
	"context"
	"database/sql"
	"fmt"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
	"github.com/fanfold/fanfold/sdk/outbox"
)

// Entry is a change of one account's balance.
type Entry struct {
	Account string
	Cents   int
}

// Ledger posts entries. Its SQL has no idempotency key.
type Ledger struct {
	db  *sql.DB
	box *outbox.Outbox
}

// add changes a balance, and returns what it has changed.
func add(ctx context.Context, tx *sql.Tx, e Entry) (Entry, error) {
	_, err := tx.ExecContext(ctx, `UPDATE accounts SET balance = balance + $1 WHERE id = $2`, e.Cents, e.Account)
	return e, err
}

// Post is the handler of a task.
func (l *Ledger) Post(ctx context.Context, e Entry) (Entry, error) {
	return outbox.Transact(ctx, l.box, l.db, "post", e, add)
}

// Reverse takes back what was posted under an idempotency key.
func (l *Ledger) Reverse(ctx context.Context, key string) (bool, error) {
	return outbox.Compensate(ctx, l.box, l.db, key, func(ctx context.Context, tx *sql.Tx, name string, e Entry) error {
		if name != "post" {
			return fmt.Errorf("cannot reverse the change %q", name)
		}
		_, err := add(ctx, tx, Entry{Account: e.Account, Cents: -e.Cents})
		return err
	})
}

// postTask returns the task that posts an entry, paired with its compensation.
func (l *Ledger) postTask() *sdk.Task[Entry, Entry] {
	post := sdk.NewTask("post", l.Post).WithChore(l.box.Chore(l.db))
	reverse := sdk.NewTask("reverse", func(ctx context.Context, u sdk.Undo[Entry, Entry]) (bool, error) {
		return l.Reverse(ctx, u.Key)
	})
	return sdk.WithUndo(post, reverse).With(sdk.UndoUncertain())
}

// units returns what a worker registers.
func (l *Ledger) units() []sdk.Registrable {
	reverseStep := sdk.NewTask("reverse-step", l.Reverse)
	inSteps := func(ctx context.Context, e Entry) error {
		durable.CompensateWithKey(ctx, "post", reverseStep, func(key string) string { return key })
		_, err := durable.Step(ctx, "post", func(ctx context.Context) (Entry, error) { return l.Post(ctx, e) })
		return err
	}
	return []sdk.Registrable{transferWorkflow(l.postTask()), transferFunction(inSteps), reverseStep}
}
