package flows

import (
	"context"
	"errors"

	"github.com/fanfold/fanfold/sdk"
)

// The tasks of a checkout. Authorize fails for an order over 1,000.
var (
	Authorize = sdk.NewTask("checkout.authorize", func(_ context.Context, o Order) (string, error) {
		if o.Total > 1000 {
			return "", sdk.NoEffect(errors.New("card declined"))
		}
		return "authorized", nil
	})
	Wrap      = sdk.NewTask("checkout.wrap", func(_ context.Context, o Order) (int, error) { return len(o.Items), nil })
	Post      = sdk.NewTask("checkout.post", func(_ context.Context, items int) (bool, error) { return items > 0, nil })
	Apologize = sdk.NewTask("checkout.apologize", func(context.Context, Order) (bool, error) { return false, nil })
)

// deliver is a branch of two steps.
var deliver = sdk.NewWorkflow("deliver", func(o sdk.Ref[Order]) sdk.Ref[bool] {
	return sdk.Then(sdk.Then(o, Wrap), Post)
})

// Checkout delivers an order, or apologizes if the payment fails.
var Checkout = sdk.NewWorkflow("checkout", func(o sdk.Ref[Order]) sdk.Ref[bool] {
	paid := sdk.ThenSettled(o, Authorize)
	return sdk.If(sdk.Failed(paid), o, Apologize, deliver)
})
