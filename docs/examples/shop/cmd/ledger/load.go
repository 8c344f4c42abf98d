package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

// submitters is above one because `chaos app` withholds an acknowledgment for seconds.
const submitters = 4

// load submits the orders 0, 1, 2 and so on until ctx is done.
func (l *Ledger) load(ctx context.Context, client *sdk.Client) error {
	kinds := []sdk.Submittable[Transfer, int]{
		transferWorkflow(postTask),
		durable.Declare[Transfer, int]("transfer-in-steps"),
	}
	var orders atomic.Int64
	var running sync.WaitGroup
	errs := make([]error, submitters)
	for i := range errs {
		running.Go(func() {
			for ctx.Err() == nil && errs[i] == nil {
				order := int(orders.Add(1) - 1)
				errs[i] = l.submit(context.WithoutCancel(ctx), client, kinds[order%len(kinds)], newTransfer(order))
			}
		})
	}
	running.Wait()
	return errors.Join(errs...)
}

// submit starts a transfer. It cancels every third one, before, during or after its entries.
func (l *Ledger) submit(ctx context.Context, c *sdk.Client, kind sdk.Submittable[Transfer, int], t Transfer) error {
	for _, e := range t.entries() {
		_, err := l.db.ExecContext(ctx, `INSERT INTO accounts VALUES ($1, 0) ON CONFLICT DO NOTHING`, e.Account)
		if err != nil {
			return err
		}
	}
	job, err := kind.Submit(ctx, c, t, sdk.JobKey(fmt.Sprint("order/", t.Order)))
	if err != nil {
		return err
	}
	time.Sleep(rand.N(cancelWindow))
	if t.Order%3 != 0 {
		time.Sleep(cancelWindow)
		return nil
	}
	if err := job.Cancel(ctx, "the customer has canceled"); !errors.Is(err, sdk.ErrConflict) {
		return err
	}
	return nil // it has already succeeded
}
