// Package misuse has operations in places where they do not do what they seem to.
package misuse

import (
	"context"
	"slices"
	"time"

	"app/flows"

	"example.com/library"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/durable"
)

// refund is no durable function, so its clock is not reported.
func refund(ctx context.Context, _ sdk.Undo[any, int]) (time.Time, error) {
	flows.Use(ctx, 1)
	return time.Now(), nil
}

var (
	_ = sdk.NewTask("direct", func(ctx context.Context, n int) (int, error) {
		return durable.Call(ctx, flows.Charge, n) // want `^durable.Call panics in a plain task: .*durable.Define`
	})
	_ = sdk.WithUndo(flows.Task, sdk.NewTask("refund", refund)) // want `via refund → flows.Use → durable.Step`
	_ = sdk.NewTask("built", flows.Handler())                   // want `via flows.Handler → durable.Call`
	_ = library.NewTask("wrapped", flows.Pause)                 // want `durable.Sleep panics in a plain task`

	_ = flows.Charge.With(sdk.Queue("q")).Bind(func(ctx context.Context, _ int) (int, error) {
		return sdk.Once(ctx, "once", func(ctx context.Context) (int, error) { // want `durable.Sleep panics`
			flows.Pause(ctx)
			return 0, nil
		})
	})
	_ = data.Map("map", func(ctx context.Context, _ int, emit func(time.Time)) error {
		emit(durable.Now(ctx)) // want `durable.Now panics`
		return nil
	})
)

func declare(isDurable bool, fn sdk.Func[int, int]) *sdk.Task[int, int] {
	if isDurable {
		return durable.Define("either", fn)
	}
	return sdk.NewTask("either", fn)
}

func mayBeDurable(unknown *sdk.Task[int, int]) {
	unknown.Bind(flows.Handler())
	declare(true, flows.Handler())
}

func deadlines(ctx context.Context, future *durable.Future[int]) {
	short, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	durable.Call(short, flows.Task, 1)         // want `^durable.Call ignores the deadline of its context`
	future.Get(context.WithValue(short, 1, 2)) // want `durable.Future.Get ignores`
	flows.Pause(short)                         // want `via flows.Pause → durable.Sleep`
	flows.Use(short, 1)
	flows.Pause(context.WithoutCancel(short))
	flows.Pause(ctx)

	original := ctx
	ctx, cancel = context.WithDeadline(ctx, time.Time{})
	defer cancel()
	durable.First(ctx, future) // want `durable.First ignores`
	flows.Pause(original)
	ctx = original
	flows.Pause(ctx)

	if future == nil {
		ctx, cancel = context.WithTimeout(ctx, time.Minute)
		defer cancel()
		flows.Use(ctx, 1)
		return
	}
	flows.Pause(ctx)
}

func optionalDeadline(ctx context.Context, timeout time.Duration) {
	if timeout > 0 {
		var cancel func()
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	durable.Start(ctx, flows.Task, 1) // want `durable.Start ignores`
}

func deferred(ctx context.Context, future *durable.Future[int], question *durable.Question[bool]) {
	defer durable.Call(ctx, flows.Task, 1) // want `^a deferred durable.Call does not run if the job is canceled`
	defer durable.Commit(ctx)              // want `^a deferred durable.Commit`
	defer flows.Use(ctx, 1)                // want `via flows.Use → durable.Step`
	defer func() {
		future.Cancel(ctx)
		flows.Pause(ctx) // want `a deferred durable.Sleep`
	}()
	defer question.Cancel(ctx)
	defer flows.Effect(durable.Now(ctx)) // the argument is evaluated at once

	var cleanups, locals []func()
	defer func() {
		for _, cleanup := range slices.Backward(cleanups) { // want `a deferred durable.Step`
			cleanup()
		}
		locals[0]()
	}()
	cleanups = append(cleanups, func() { flows.Use(ctx, 1) })
	locals = append(locals, func() { future.Cancel(ctx) })
}

func cancels(ctx context.Context, isLate bool) (int, error) {
	taken := durable.Start(ctx, flows.Charge, 1)
	defer taken.Cancel(ctx)
	if n, _ := taken.Get(ctx); n == 0 {
		taken.Cancel(ctx) // want `^Cancel does not compensate a call after its Get`
	}

	dropped := durable.Start(ctx, flows.Charge, 2)
	dropped.Cancel(ctx)
	_, _ = dropped.Get(ctx) // want `^Get keeps the effect of a canceled call`

	plain := durable.Start(ctx, flows.Task, 3)
	plain.Cancel(ctx)
	plain.Get(ctx)

	either := durable.Start(ctx, flows.Charge, 4)
	if isLate {
		either.Cancel(ctx)
		return either.Get(ctx)
	}
	either.Get(ctx)
	return 0, nil
}
