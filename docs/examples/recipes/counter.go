package recipes

import (
	"context"
	"errors"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

// Add adds a number to a counter, and replies with the total.
var Add = sdk.NewRequest[int, int]("add")

// Counter serves one request after another.
var Counter = durable.Define("counter", func(ctx context.Context, total int) (int, error) {
	for range 1000 {
		r, err := durable.Next(ctx, Add.Signal).Get(ctx)
		if err == nil && r.Value < 0 {
			err = errors.New("add a number that is not negative")
		}
		if err == nil {
			err = Add.Reply(ctx, r, total+r.Value) // fails if the reply is too large
		}
		if err != nil {
			_ = Add.Reject(ctx, r, err) // returning the error would lose the total
			continue
		}
		total += r.Value
	}
	return total, durable.Continue(ctx, total)
})

func count(ctx context.Context, client *sdk.Client, name string, n int) (int, error) {
	return Add.Call(ctx, client, sdk.OrStart(Counter, 0, sdk.Unique(sdk.UniqueConfig{Key: name})), n)
}
