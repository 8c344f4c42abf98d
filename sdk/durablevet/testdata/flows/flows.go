// Package flows has the operations that the other packages use.
package flows

import (
	"context"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

var Task = sdk.Declare[any, int]("task")

var Effect func(any)

// Use gives a value to a step.
func Use(ctx context.Context, v any) {
	durable.Step(ctx, "use", func(context.Context) (int, error) {
		Effect(v)
		return 0, nil
	})
}

var Charge = sdk.WithUndo(sdk.Declare[int, int]("charge"), sdk.Declare[sdk.Undo[int, int], int]("refund"))

// Pause waits with a context that it derives from its own.
func Pause(ctx context.Context) {
	inner, cancel := context.WithCancel(ctx)
	defer cancel()
	durable.Sleep(inner, time.Hour)
}

// Handler returns a function that needs a durable function's context.
func Handler() sdk.Func[int, int] {
	return func(ctx context.Context, n int) (int, error) { return durable.Call(ctx, Charge, n) }
}
