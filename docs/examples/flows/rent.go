package flows

import (
	"context"
	"time"

	"github.com/fanfold/fanfold/sdk"
)

// Tenant rents something.
type Tenant struct {
	ID     int `json:"id"`
	Price  int `json:"price"`  // a month
	Months int `json:"months"` // that are over
}

// MovedOut says that a tenant has left, and why.
var MovedOut = sdk.NewSignal[string]("tenant.left")

// Debit takes money from a tenant.
var Debit = func(_ context.Context, key string, t Tenant) error { return nil }

// Collect begins a month. The first is free.
var Collect = sdk.NewTask("tenant.collect", func(ctx context.Context, t Tenant) (Tenant, error) {
	t.Months++
	if t.Months == 1 {
		return t, nil
	}
	return t, Debit(ctx, sdk.Key(ctx), t)
})

// Renting collects rent every month until the tenant moves out, and returns the reason.
var Renting = sdk.NewWorkflow("renting", func(t sdk.Ref[Tenant]) sdk.Ref[string] {
	paid := sdk.Then(t, Collect)
	id := sdk.Pick(t, func(t *Tenant) *int { return &t.ID })
	left := sdk.AwaitSignal(paid, MovedOut, sdk.Within(30*24*time.Hour), sdk.About(id))
	stays := sdk.Pick(left, func(r *sdk.Received[string]) *bool { return &r.TimedOut })
	sdk.Again(t, stays, paid)
	return sdk.Pick(left, func(r *sdk.Received[string]) *string { return &r.Value })
})
