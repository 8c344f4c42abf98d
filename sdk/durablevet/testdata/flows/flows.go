// Package flows has the operations that the other packages use.
package flows

import (
	"context"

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
