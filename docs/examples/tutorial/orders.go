package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

var charge = sdk.NewTask("charge", func(ctx context.Context, order int) (int, error) {
	if order == 13 && sdk.Info(ctx).Attempt == 1 {
		return 0, errors.New("the bank is busy")
	}
	return order, request("payment", order, rand.Text()) // a bug, which a chaos test will find
}, sdk.Retry(sdk.RetryPolicy{First: time.Second}))

var ship = sdk.NewTask("ship", func(ctx context.Context, order int) (string, error) {
	return fmt.Sprintf("order %d is shipped", order), request("parcel", order, sdk.Key(ctx))
})

// checkout is a graph: the result of one task is the input of the next.
var checkout = sdk.NewWorkflow("checkout", func(order sdk.Ref[int]) sdk.Ref[string] {
	paid := sdk.Then(order, charge)
	return sdk.Then(paid, ship)
})

// preorder is a durable function: it charges now, and ships later.
var preorder = durable.Define("preorder", func(ctx context.Context, order int) (string, error) {
	if _, err := durable.Call(ctx, charge, order); err != nil {
		return "", err
	}
	durable.Sleep(ctx, 5*time.Second)
	return durable.Call(ctx, ship, order)
})

// request stands for a call to a bank or a carrier. Like them, it ignores a key that it has seen.
func request(kind string, order int, key string) error {
	time.Sleep(50 * time.Millisecond)
	return os.WriteFile(filepath.Join(records, fmt.Sprintf("%s.%d.%x", kind, order, key)), nil, 0o644)
}

var records = cmp.Or(os.Getenv("FANFOLD_CHAOS_DIR"), ".")
