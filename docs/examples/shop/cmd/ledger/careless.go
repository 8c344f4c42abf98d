package main

import (
	"context"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

// This file is the ledger without package outbox. A task that is repeated posts its entry again,
// and the compensation of one that was interrupted cannot tell whether there is anything to
// reverse.

func (l *Ledger) postCarelessly(ctx context.Context, e Entry) (Entry, error) {
	tx, err := l.db.BeginTx(ctx, nil)
	if err != nil {
		return e, err
	}
	defer tx.Rollback()
	if _, err := add(ctx, tx, e); err != nil {
		return e, err
	}
	return e, tx.Commit()
}

func (l *Ledger) carelessUnits() []sdk.Registrable {
	post := sdk.NewTask("post", l.postCarelessly)
	reverse := sdk.NewTask("post-undo", func(ctx context.Context, u sdk.Undo[Entry, Entry]) (bool, error) {
		if u.Out == nil {
			return false, nil
		}
		_, err := l.postCarelessly(ctx, Entry{Account: u.Out.Account, Cents: -u.Out.Cents})
		return true, err
	})
	reverseStep := sdk.NewTask("reverse-step", l.postCarelessly)
	inSteps := func(ctx context.Context, e Entry) error {
		durable.CompensateWithKey(ctx, "post", reverseStep, func(string) Entry {
			return Entry{Account: e.Account, Cents: -e.Cents}
		})
		_, err := durable.Step(ctx, "post", func(ctx context.Context) (Entry, error) {
			return l.postCarelessly(ctx, e)
		})
		return err
	}
	paired := sdk.WithUndo(post, reverse)
	return []sdk.Registrable{transferWorkflow(paired), transferFunction(inSteps), reverseStep}
}
