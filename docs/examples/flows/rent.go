package flows

import (
	"context"
	"time"

	"github.com/fanfold/fanfold/sdk"
)

// Tenant is the state that each run passes to the next.
type Tenant struct {
	ID     int `json:"id"`
	Price  int `json:"price"`  // per month
	Months int `json:"months"` // collected so far
}

// MovedOut is the signal that a tenant has left. Its value is the reason.
var MovedOut = sdk.NewSignal[string]("tenant.left")

// Debit stands in for a payment provider.
var Debit = func(_ context.Context, key string, t Tenant) error { return nil }

// Collect charges one month's rent. The first month is free.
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
