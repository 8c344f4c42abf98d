package flows

import (
	"context"
	"fmt"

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
// has not arrived, and it is refused if it arrives later. Only a clear rejection is an
// [sdk.Permanent] error, because any other may be a lost response.
var (
	Bank = func(_ context.Context, key string, amount int) (charge string, err error) {
		return "charge " + key, nil
	}
	Refund    = func(_ context.Context, key string) error { return nil }
	Shelf     = func(_ context.Context, key, item string, take bool) error { return nil }
	Carrier   = func(_ context.Context, key string, o Order) (parcel string, err error) { return "parcel", nil }
	Intercept = func(_ context.Context, key string) error { return nil }
)

// Charge takes the payment and GiveBack refunds it. Refund voids the charge's idempotency key: the
// bank returns what it has charged under that key, and refuses a charge that arrives later.
var (
	Charge = sdk.NewTask("order.charge", func(ctx context.Context, o Order) (string, error) {
		return Bank(ctx, sdk.Key(ctx), o.Total)
	})
	GiveBack = sdk.NewTask("order.give-back", func(ctx context.Context, u sdk.Undo[Order, string]) (string, error) {
		return "", Refund(ctx, u.Key)
	})
)

// Take reserves an item, and PutBack restocks it.
var (
	Take = sdk.NewTask("order.take", func(ctx context.Context, item string) (string, error) {
		return item, Shelf(ctx, sdk.Key(ctx), item, true)
	})
	PutBack = sdk.NewTask("order.put-back", func(ctx context.Context, u sdk.Undo[string, string]) (string, error) {
		return "", Shelf(ctx, u.Key, u.In, false)
	})
)

// Ship hands the order to the carrier, and Recall takes it back.
var (
	Ship = sdk.NewTask("order.ship", func(ctx context.Context, o Order) (string, error) {
		parcel, err := Carrier(ctx, sdk.Key(ctx), o)
		if err != nil {
			return "", fmt.Errorf("ship order %d: %w", o.ID, err)
		}
		return parcel, nil
	})
	Recall = sdk.NewTask("order.recall", func(ctx context.Context, u sdk.Undo[Order, string]) (string, error) {
		return "", Intercept(ctx, u.Key)
	})
)

// Buy is a saga: if it cannot finish, it recalls the parcel, restocks the items and refunds the payment.
var Buy = sdk.NewWorkflow("order", func(o sdk.Ref[Order]) sdk.Ref[string] {
	paid := sdk.Then(o, sdk.WithUndo(Charge, GiveBack), sdk.UndoUncertain())
	items := sdk.Pick(o, func(o *Order) *[]string { return &o.Items })
	taken := sdk.Each(items, sdk.WithUndo(Take, PutBack), sdk.UndoUncertain(), sdk.After(paid))
	return sdk.Then(o, sdk.WithUndo(Ship, Recall), sdk.UndoUncertain(), sdk.After(taken))
})

// BuyNow is a saga that is written as a function.
var BuyNow = durable.Define("order.now", func(ctx context.Context, o Order) (string, error) {
	if _, err := durable.Call(ctx, sdk.WithUndo(Charge, GiveBack), o, sdk.UndoUncertain()); err != nil {
		return "", err
	}
	return durable.Call(ctx, sdk.WithUndo(Ship, Recall), o, sdk.UndoUncertain())
})
