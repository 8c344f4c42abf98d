package handlers_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/fanfold/fanfold/docs/examples/shop/handlers"
	"github.com/fanfold/fanfold/docs/examples/shop/jobs"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

var order = jobs.Order{ID: "o1", Tenant: "acme", Cents: 500}

// fake stands in for the payment provider and the backend.
type fake struct {
	mu      sync.Mutex
	charges map[string]int
	void    map[string]bool // refunded keys
}

func newHandlers() (*handlers.Handlers, *fake) {
	f := &fake{charges: map[string]int{}, void: map[string]bool{}}
	return &handlers.Handlers{Payments: f, Backend: f}, f
}

func (f *fake) Charge(_ context.Context, key string, order jobs.Order) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.void[key] {
		f.charges[key] = order.Cents
	}
	return nil
}

func (f *fake) Refund(_ context.Context, key string) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.charges, key)
	f.void[key] = true
	return nil
}

func (f *fake) Ship(context.Context, jobs.Order) error    { return nil }
func (f *fake) Invoice(context.Context, string) error     { return nil }
func (f *fake) Tenants(context.Context) ([]string, error) { return []string{"acme"}, nil }

func TestNightly_EnqueuesInvoices(t *testing.T) {
	h, _ := newHandlers()
	ctx := sdktest.Context(t, sdktest.WithInfo(sdk.TaskInfo{Tick: time.Date(2030, 1, 2, 3, 0, 0, 0, time.UTC)}))
	if _, err := h.Nightly(ctx, struct{}{}); err != nil {
		t.Fatal(err)
	}
	got := sdktest.Enqueued(t, sdk.ClientOf(ctx), jobs.Invoice)
	if len(got) != 1 || got[0].Input != "acme" || got[0].Key != "invoice/2030-01-02/acme" {
		t.Errorf("enqueued %+v", got)
	}
}

func TestFulfill_ChargesOnceOrNotAtAll(t *testing.T) {
	sdktest.Explore(t, jobs.Fulfill, order, func() sdktest.Scenario[bool] {
		h, bank := newHandlers()
		return sdktest.Scenario[bool]{
			Options: []sdktest.Option{sdktest.Register(h.Bindings()...)},
			Check: func(_ bool, err error) error {
				if n := len(bank.charges); (err == nil && n != 1) || (err != nil && n != 0) {
					return fmt.Errorf("%d charges, job error: %v", n, err)
				}
				return nil
			},
		}
	})
}
