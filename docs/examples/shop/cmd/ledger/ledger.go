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

// subtract takes back what add has returned.
func subtract(ctx context.Context, tx *sql.Tx, e Entry) error {
	_, err := add(ctx, tx, Entry{Account: e.Account, Cents: -e.Cents})
	return err
}

var (
	store    outbox.Store
	postTask = store.Task("post", add, subtract)
)

// Post posts an entry once, in a task or a step.
func (l *Ledger) Post(ctx context.Context, e Entry) (Entry, error) {
	return outbox.Transact(ctx, l.box, l.db, "post", e, add)
}

// Reverse takes back what was posted under an idempotency key.
func (l *Ledger) Reverse(ctx context.Context, key string) (bool, error) {
	return outbox.Compensate(ctx, l.box, l.db, key, func(ctx context.Context, tx *sql.Tx, name string, e Entry) error {
		if name != "post" {
			return fmt.Errorf("cannot reverse the change %q", name)
		}
		return subtract(ctx, tx, e)
	})
}

// units returns what a worker registers.
func (l *Ledger) units() []sdk.Registrable {
	reverseStep := sdk.NewTask("reverse-step", l.Reverse)
	inSteps := func(ctx context.Context, e Entry) error {
		durable.CompensateWithKey(ctx, "post", reverseStep, func(key string) string { return key })
		_, err := durable.Step(ctx, "post", func(ctx context.Context) (Entry, error) { return l.Post(ctx, e) })
		return err
	}
	return []sdk.Registrable{transferWorkflow(postTask), transferFunction(inSteps), reverseStep}
}
