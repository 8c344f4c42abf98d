// Package jobs (example) declares the shop's tasks and workflows. It has no handlers, so producers
// import it without the handlers' dependencies.
package jobs

import (
	"time"

	"github.com/fanfold/fanfold/sdk"
)

// Order is a tenant's order.
type Order struct {
	ID     string `json:"id"`
	Tenant string `json:"tenant"`
	Cents  int    `json:"cents"`
}

var retry = sdk.Retry(sdk.RetryPolicy{First: time.Second, MaxAttempts: 15, CrashLimit: 10})

// The shop's tasks.
var (
	Charge  = sdk.WithUndo(sdk.Declare[Order, Order]("shop.charge", retry), Refund)
	Refund  = sdk.Declare[sdk.Undo[Order, Order], bool]("shop.refund", retry)
	Ship    = sdk.Declare[Order, bool]("shop.ship", retry, sdk.Queue("warehouse"))
	Nightly = sdk.Declare[struct{}, int]("shop.nightly")
	Invoice = sdk.Declare[string, bool]("shop.invoice")
)

// Fulfill charges and ships an order. If shipping fails, the charge is refunded.
var Fulfill = sdk.NewWorkflow("shop.fulfill", func(order sdk.Ref[Order]) sdk.Ref[bool] {
	return sdk.Then(sdk.Then(order, Charge), Ship)
})
