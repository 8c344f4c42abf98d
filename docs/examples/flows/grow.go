package flows

import (
	"context"
	"strings"

	"github.com/fanfold/fanfold/sdk"
)

// Orders runs each order as a child job, five at a time.
var Orders = sdk.NewWorkflow("orders", func(all sdk.Ref[[]Order]) sdk.Ref[[]string] {
	return sdk.EachJob(all, Buy, sdk.MaxParallel(5))
})

// TryOrders runs every order, and returns either a result or an error for each.
var TryOrders = sdk.NewWorkflow("try-orders", func(all sdk.Ref[[]Order]) sdk.Ref[[]sdk.Settled[string]] {
	return sdk.EachJobSettled(all, Buy)
})

// Trim and Shout are the tasks that a plan may use.
var (
	Trim  = sdk.NewTask("text.trim", func(_ context.Context, s string) (string, error) { return strings.TrimSpace(s), nil })
	Shout = sdk.NewTask("text.shout", func(_ context.Context, s string) (string, error) { return strings.ToUpper(s) + "!", nil })
)

// Edit inspects a text and returns the steps that it needs.
var Edit = sdk.NewTask("text.edit", func(_ context.Context, text string) (sdk.Plan[string], error) {
	return sdk.Build("edited", text, func(s sdk.Ref[string]) sdk.Ref[string] {
		s = sdk.Then(s, Trim)
		for range strings.Count(text, "loud") {
			s = sdk.Then(s, Shout)
		}
		return s
	})
})

// Edited runs the steps that Edit planned.
var Edited = sdk.NewWorkflow("text", func(text sdk.Ref[string]) sdk.Ref[string] { return sdk.Expand(text, Edit) })
