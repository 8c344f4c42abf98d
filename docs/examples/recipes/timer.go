package recipes

import (
	"context"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

// The tasks of an order.
var (
	Process   = sdk.Declare[string, string]("process")
	Apologize = sdk.Declare[string, string]("apologize")
)

// Order tells the customer if processing takes more than an hour.
var Order = durable.Define("order", func(ctx context.Context, id string) (string, error) {
	work := durable.Start(ctx, Process, id)
	if durable.First(ctx, work, durable.After(ctx, time.Hour)) == 1 {
		if _, err := durable.Call(ctx, Apologize, id); err != nil {
			return "", err
		}
	}
	return work.Get(ctx)
})
