package main

import (
	"context"
	"fmt"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

// Transfer pays for an order: it debits the customer, and credits a merchant and the fee account.
type Transfer struct {
	Order   int
	Debit   Entry
	Credits []Entry
}

// newTransfer gives each order its own customer, so that a wrong balance names its order. The other
// accounts are shared, so that transactions wait for each other.
func newTransfer(order int) Transfer {
	price := 100 + order%900
	const fee = 3
	return Transfer{
		Order: order,
		Debit: Entry{Account: fmt.Sprint("order ", order), Cents: -price},
		Credits: []Entry{
			{Account: fmt.Sprint("merchant ", order%3), Cents: price - fee},
			{Account: "fees", Cents: fee},
		},
	}
}

func (t Transfer) entries() []Entry { return append([]Entry{t.Debit}, t.Credits...) }

// cancelWindow is how long a transfer waits after its last entry.
const cancelWindow = 200 * time.Millisecond

// transferWorkflow posts the debit in a task, and the credits in the items of a map.
func transferWorkflow(post *sdk.Task[Entry, Entry]) *sdk.Workflow[Transfer, int] {
	settle := sdk.NewTask("settle", func(_ context.Context, t Transfer) (int, error) {
		time.Sleep(cancelWindow)
		return t.Order, nil
	})
	return sdk.NewWorkflow("transfer", func(t sdk.Ref[Transfer]) sdk.Ref[int] {
		debit := sdk.Pick(t, func(t *Transfer) *Entry { return &t.Debit })
		credits := sdk.Pick(t, func(t *Transfer) *[]Entry { return &t.Credits })
		debited := sdk.Then(debit, post, sdk.StepName("debit"))
		credited := sdk.Each(credits, post, sdk.StepName("credit"), sdk.After(debited))
		return sdk.Then(t, settle, sdk.After(credited))
	})
}

// transferFunction posts each entry in a step.
func transferFunction(post func(context.Context, Entry) error) *sdk.Task[Transfer, int] {
	return durable.Define("transfer-in-steps", func(ctx context.Context, t Transfer) (int, error) {
		for _, e := range t.entries() {
			if err := post(ctx, e); err != nil {
				return 0, err
			}
		}
		durable.Sleep(ctx, cancelWindow)
		return t.Order, nil
	})
}
