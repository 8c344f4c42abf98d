package flows

import (
	"context"
	"fmt"
	"time"

	"github.com/fanfold/fanfold/sdk"
)

// Cart is a customer's shopping cart.
type Cart struct {
	Customer int      `json:"customer"`
	Items    []string `json:"items"`
}

// Change adds an item to a cart. An empty Item means checkout.
type Change struct {
	Item string `json:"item,omitempty"`
}

// Changed is the signal that carries a Change.
var Changed = sdk.NewSignal[Change]("cart.changed")

// Changing is a cart after a change, and whether it is still open.
type Changing struct {
	Cart Cart `json:"cart"`
	Open bool `json:"open"`
}

// Put applies a change to a cart.
var Put = sdk.NewTask("cart.put", func(_ context.Context, in sdk.Pair[Cart, sdk.Received[Change]]) (Changing, error) {
	cart, item := in.First, in.Second.Value.Item
	if item == "" { // checkout, or the wait timed out
		return Changing{Cart: cart}, nil
	}
	cart.Items = append(cart.Items, item)
	return Changing{Cart: cart, Open: true}, nil
})

// Shopping applies one change per run and continues as new, until the customer checks out or the
// cart has been idle for a day.
var Shopping = sdk.NewWorkflow("shopping", func(cart sdk.Ref[Cart]) sdk.Ref[Cart] {
	change := sdk.AwaitSignal(cart, Changed, sdk.Within(24*time.Hour))
	put := sdk.Then(sdk.Zip(cart, change), Put)
	next := sdk.Pick(put, func(c *Changing) *Cart { return &c.Cart })
	sdk.Again(cart, sdk.Pick(put, func(c *Changing) *bool { return &c.Open }), next)
	return next
})

// change updates a customer's cart, starting its workflow if none is running.
func change(ctx context.Context, client *sdk.Client, customer int, c Change) (*sdk.Job[Cart], error) {
	return Shopping.Submit(ctx, client, Cart{Customer: customer},
		sdk.Unique(sdk.UniqueConfig{Key: fmt.Sprint(customer)}), sdk.WithSignal(Changed, c))
}
