// Package handlers (example) implements the shop's tasks.
package handlers

import (
	"context"
	"time"

	"github.com/fanfold/fanfold/docs/examples/shop/jobs"
	"github.com/fanfold/fanfold/sdk"
)

// Payments is a payment provider that deduplicates by key.
type Payments interface {
	Charge(ctx context.Context, key string, order jobs.Order) error
	// Refund reverses the charge with this key, if there is one, and refuses any that arrives later.
	Refund(ctx context.Context, key string) error
}

// Backend is the rest of the application. Its methods are idempotent.
type Backend interface {
	Ship(ctx context.Context, order jobs.Order) error
	Tenants(ctx context.Context) ([]string, error)
	Invoice(ctx context.Context, tenant string) error
}

// Handlers holds the dependencies of the tasks.
type Handlers struct {
	Payments Payments
	Backend  Backend
}

// Bindings returns what a worker or a test registers.
func (h *Handlers) Bindings() []sdk.Registrable {
	return []sdk.Registrable{
		jobs.Charge.Bind(h.Charge), jobs.Refund.Bind(h.Refund), jobs.Ship.Bind(h.Ship),
		jobs.Nightly.Bind(h.Nightly), jobs.Invoice.Bind(h.Invoice),
		jobs.Fulfill, // so that the command line and the dashboard can start it by name
	}
}

// Charge passes the task's idempotency key to the provider, because it may run more than once.
func (h *Handlers) Charge(ctx context.Context, order jobs.Order) (jobs.Order, error) {
	return order, h.Payments.Charge(ctx, sdk.Key(ctx), order)
}

// Refund compensates Charge, whose outcome may be unknown.
func (h *Handlers) Refund(ctx context.Context, charge sdk.Undo[jobs.Order, jobs.Order]) (bool, error) {
	return true, h.Payments.Refund(ctx, charge.Key)
}

// Ship hands the order to the warehouse.
func (h *Handlers) Ship(ctx context.Context, order jobs.Order) (bool, error) {
	sdk.Log(ctx).Info("shipping", "order", order.ID)
	return true, h.Backend.Ship(ctx, order)
}

// Nightly enqueues one invoice for each tenant. The keys make a second attempt harmless.
func (h *Handlers) Nightly(ctx context.Context, _ struct{}) (int, error) {
	tenants, err := h.Backend.Tenants(ctx)
	if err != nil {
		return 0, err
	}
	day := sdk.Info(ctx).Tick.UTC().Format(time.DateOnly)
	for _, tenant := range tenants {
		if _, err := jobs.Invoice.Submit(ctx, sdk.ClientOf(ctx), tenant, sdk.JobKey("invoice/"+day+"/"+tenant)); err != nil {
			return 0, err
		}
	}
	return len(tenants), nil
}

// Invoice updates a tenant's invoice.
func (h *Handlers) Invoice(ctx context.Context, tenant string) (bool, error) {
	return true, h.Backend.Invoice(ctx, tenant)
}
