package flows

import (
	"context"
	"fmt"

	"github.com/fanfold/fanfold/sdk"
)

// Order is a customer's purchase.
type Order struct {
	ID    int      `json:"id"`
	Total int      `json:"total"`
	Items []string `json:"items"`
}

// Bank, Refund, Shelf and Carrier stand in for external systems. Each takes an idempotency key, so
// a repeated request has no further effect.
var (
	Bank = func(_ context.Context, key string, amount int) (charge string, err error) {
		return "charge " + key, nil
	}
	Refund  = func(_ context.Context, key string) error { return nil }
	Shelf   = func(_ context.Context, key, item string, take bool) error { return nil }
	Carrier = func(_ context.Context, key string, o Order) (parcel string, err error) { return "parcel", nil }
)

// Charge takes the payment and GiveBack refunds it. The bank finds the charge by its idempotency
// key, so the refund works even if the response to the charge was lost.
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

// Ship hands the order to the carrier. A rejected shipment is not retried.
var Ship = sdk.NewTask("order.ship", func(ctx context.Context, o Order) (string, error) {
	parcel, err := Carrier(ctx, sdk.Key(ctx), o)
	if err != nil {
		return "", sdk.Permanent(fmt.Errorf("ship order %d: %w", o.ID, err))
	}
	return parcel, nil
})

// Buy is a saga: if shipping fails, it restocks the items and then refunds the payment.
var Buy = sdk.NewWorkflow("order", func(o sdk.Ref[Order]) sdk.Ref[string] {
	paid := sdk.Then(o, sdk.WithUndo(Charge, GiveBack))
	items := sdk.Pick(o, func(o *Order) *[]string { return &o.Items })
	taken := sdk.Each(items, sdk.WithUndo(Take, PutBack), sdk.After(paid))
	return sdk.Then(o, Ship, sdk.After(taken))
})
