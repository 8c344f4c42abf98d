package app

import (
	"context"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

func init() {
	releases[4] = func(a *App) {
		a.addFunctions("lenient", lenient)
		a.addRequest()
	}
}

// step runs fn as a step of a durable function, with the step's name appended to in.
func step(ctx context.Context, in, name string, fn sdk.Func[string, string]) (string, error) {
	return durable.Step(ctx, name, func(ctx context.Context) (string, error) { return fn(ctx, in+"."+name) })
}

type declaration = func(string, sdk.Func[string, string], ...sdk.TaskOption) *sdk.Task[string, string]

// addFunctions adds a durable function for each operation in which one can be interrupted. Each
// has finished a step before, and runs another afterwards.
func (a *App) addFunctions(kind string, declare declaration) {
	add := func(operation string, c Case, fn sdk.Func[string, string]) {
		c.Name = kind + "-" + operation
		c.Start = submit(register(a, declare(c.Name, func(ctx context.Context, in string) (string, error) {
			if _, err := step(ctx, in, "first", a.run); err != nil {
				return "", err
			}
			out, err := fn(ctx, in)
			if err != nil {
				return "", err
			}
			_, err = step(ctx, in, "last", a.run)
			return out, err
		})))
		c.Before += " " + c.Name + ".first"
		c.After += " " + c.Name + ".last"
		a.add(c)
	}

	run := kind + "-step.slow"
	add("step", Case{Before: run, After: run, Want: `"` + run + `"`},
		func(ctx context.Context, in string) (string, error) { return step(ctx, in, "slow", a.runSlowly) })

	run = kind + "-call.slow"
	add("call", Case{Before: run, After: run, Want: `"` + run + `"`},
		func(ctx context.Context, in string) (string, error) { return durable.Call(ctx, a.slow, in) })

	add("receive", Case{Resume: approve, Want: `"approved"`},
		func(ctx context.Context, _ string) (string, error) { return durable.Receive(ctx, approval, 0) })

	add("sleep", Case{Want: `"awake"`}, func(ctx context.Context, _ string) (string, error) {
		durable.Sleep(ctx, Soon)
		return "awake", nil
	})

	name := kind + "-saga"
	saga := declare(name, func(ctx context.Context, in string) (string, error) {
		compensate(ctx, "slow", a.last, in)
		if _, err := step(ctx, in, "slow", a.runSlowly); err != nil {
			return "", err
		}
		return "", errRejected
	})
	a.add(Case{
		Name: name, Start: submit(register(a, saga)),
		Before: name + ".slow", After: name + ".slow " + name + ".last", Want: "FAILURE: rejected",
	})
}

func (a *App) addRequest() {
	echo := sdk.NewRequest[string, string]("echo")
	server := lenient("server", func(ctx context.Context, in string) (string, error) {
		first, err := step(ctx, in, "first", a.run)
		if err != nil {
			return "", err
		}
		request, err := durable.Next(ctx, echo.Signal).Get(ctx)
		if err != nil {
			return "", err
		}
		return "", echo.Reply(ctx, request, first+" "+request.Value)
	})
	a.add(Case{
		Name: "request", Start: submit(register(a, server)),
		Result: func(ctx context.Context, c *sdk.Client, id string) (string, error) {
			return echo.Call(ctx, c, sdk.ToJob(id), "hello")
		},
		Before: "request.first", Want: "request.first hello",
	})
}
