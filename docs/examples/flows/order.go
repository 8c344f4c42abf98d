package flows

import (
	"context"
	"fmt"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

// Order is a customer's purchase.
type Order struct {
	ID    int      `json:"id"`
	Total int      `json:"total"`
	Items []string `json:"items"`
}

// These functions stand in for external systems. Each takes an idempotency key, so a repeated
// request has no further effect. Those that reverse a request also void its key: they succeed if it
// has not arrived, and it is refused if it arrives later. Only a clean rejection is an
// [sdk.NoEffect] error, because any other may be a lost response.
var (
	Bank = func(_ context.Context, key string, amount int) (charge string, err error) {
		return "charge " + key, nil
	}
	Refund    = func(_ context.Context, key string) error { return nil }
	Shelf     = func(_ context.Context, key, item string, take bool) error { return nil }
	Carrier   = func(_ context.Context, key string, o Order) (parcel string, err error) { return "parcel", nil }
	Intercept = func(_ context.Context, key string) error { return nil }
)

// Charge takes the payment, and its compensation refunds it. Refund voids the charge's idempotency
// key: the bank returns what it has charged under that key, and refuses a charge that arrives later.
var Charge = sdk.WithUndo(
	sdk.NewTask("order.charge", func(ctx context.Context, o Order) (string, error) {
		return Bank(ctx, sdk.Key(ctx), o.Total)
	}, sdk.Timeout(time.Minute)),
	sdk.NewTask("order.give-back", func(ctx context.Context, u sdk.Undo[Order, string]) (string, error) {
		return "", Refund(ctx, u.Key)
	}),
)

// Take reserves an item, and its compensation restocks it.
var Take = sdk.WithUndo(
	sdk.NewTask("order.take", func(ctx context.Context, item string) (string, error) {
		return item, Shelf(ctx, sdk.Key(ctx), item, true)
	}, sdk.Timeout(time.Minute)),
	sdk.NewTask("order.put-back", func(ctx context.Context, u sdk.Undo[string, string]) (string, error) {
		return "", Shelf(ctx, u.Key, u.In, false)
	}),
)

// Ship hands the order to the carrier, and its compensation takes it back.
var Ship = sdk.WithUndo(
	sdk.NewTask("order.ship", func(ctx context.Context, o Order) (string, error) {
		parcel, err := Carrier(ctx, sdk.Key(ctx), o)
		if err != nil {
			return "", fmt.Errorf("ship order %d: %w", o.ID, err)
		}
		return parcel, nil
	}, sdk.Timeout(time.Minute)),
	sdk.NewTask("order.recall", func(ctx context.Context, u sdk.Undo[Order, string]) (string, error) {
		return "", Intercept(ctx, u.Key)
	}),
)

// Buy is a saga: if it cannot finish, it recalls the parcel, restocks the items and refunds the payment.
var Buy = sdk.NewWorkflow("order", func(o sdk.Ref[Order]) sdk.Ref[string] {
	paid := sdk.Then(o, Charge)
	items := sdk.Pick(o, func(o *Order) *[]string { return &o.Items })
	taken := sdk.Each(items, Take, sdk.After(paid))
	return sdk.Then(o, Ship, sdk.After(taken))
})

// BuyNow is a saga that is written as a function.
var BuyNow = durable.Define("order.now", func(ctx context.Context, o Order) (string, error) {
	if _, err := durable.Call(ctx, Charge, o); err != nil {
		return "", err
	}
	return durable.Call(ctx, Ship, o)
})

// Subscribe charges every month, until a charge fails or the job is canceled.
var Subscribe = durable.Define("order.subscribe", func(ctx context.Context, o Order) (string, error) {
	if _, err := durable.Call(ctx, Charge, o); err != nil {
		return "", err
	}
	durable.Commit(ctx) // a cancellation during the month does not refund it
	durable.Sleep(ctx, 30*24*time.Hour)
	return "", durable.Continue(ctx, o)
})

// PayInTime gives up on a charge after a minute.
var PayInTime = durable.Define("order.in-time", func(ctx context.Context, o Order) (string, error) {
	charge := durable.Start(ctx, Charge, o)
	if durable.First(ctx, charge, durable.After(ctx, time.Minute)) == 1 {
		charge.Cancel(ctx)
		return "timed out", nil
	}
	return charge.Get(ctx)
})
