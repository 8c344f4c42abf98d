package app

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"path/filepath"
	"strings"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
)

// Stores is the directory that has the data stores. A job keeps the address of its store, so a
// recording uses recorded://NAME, which is the subdirectory NAME on any machine.
var Stores = "."

func init() {
	ClientConfig = sdk.FromEnv
	data.Register("recorded", func(address string) (data.Store, error) {
		return data.Open(filepath.Join(Stores, strings.TrimPrefix(address, "recorded://")))
	})
	releases[2] = func(a *App) {
		a.addControlFlow()
		a.addChildren()
		a.addSagas()
		a.addSignals()
		a.addMapReduce()
	}
}

var approval = sdk.NewSignal[string]("approval")

func approve(ctx context.Context, c *sdk.Client, id string) error {
	return approval.Send(ctx, c, sdk.ToJob(id), "approved")
}

func awaitApproval(after ref) ref {
	return sdk.Pick(sdk.AwaitSignal(after, approval), func(r *sdk.Received[string]) *string { return &r.Value })
}

func (a *App) addControlFlow() {
	isShort := register(a, sdk.NewTask("is-short", func(_ context.Context, in string) (bool, error) {
		return strings.Count(in, ".") < 3, nil
	}))
	a.add(Case{
		Name: "condition",
		Start: submit(a.workflow("condition", func(in ref) ref {
			taken := sdk.If(sdk.Then(in, isShort), in, a.slow, a.fail)
			return sdk.If(sdk.Then(taken, isShort), taken, a.last, a.fail)
		})),
		Before: "condition.slow", After: "condition.slow condition.slow.last", Want: `"condition.slow.last"`,
	}, Case{
		Name: "race",
		Start: submit(a.workflow("race", func(in ref) ref {
			return sdk.FirstOf([]ref{awaitApproval(in), chain(in, a.slow)})
		})),
		Before: "race.slow", After: "race.slow", Want: `"race.slow"`,
	}, Case{
		Name: "again",
		Start: submit(a.workflow("again", func(in ref) ref {
			next := chain(in, a.first, a.slow)
			sdk.Again(in, sdk.Then(next, isShort), next)
			return next
		})),
		Before: "again.first again.first.slow",
		After:  "again.first.slow again.first.slow.first again.first.slow.first.slow",
		Want:   `"again.first.slow.first.slow"`,
	}, Case{
		Name: "timer",
		Start: submit(a.workflow("timer", func(in ref) ref {
			return sdk.Then(chain(in, a.first), a.last, sdk.Delay(Soon))
		})),
		Before: "timer.first", After: "timer.first.last", Want: `"timer.first.last"`,
	}, Case{
		Name: "distant", Start: submit(a.first, sdk.RunIn(decade)),
		Resume: func(ctx context.Context, c *sdk.Client, id string) error { return c.Start(ctx, id) },
		After:  "distant.first", Want: `"distant.first"`,
	}, Case{
		Name: "paused",
		Start: func(ctx context.Context, c *sdk.Client, name string) (string, error) {
			id, err := submit(a.first)(ctx, c, name)
			return id, errors.Join(err, c.Pause(ctx, id, "for the upgrade"))
		},
		Resume: func(ctx context.Context, c *sdk.Client, id string) error { return c.Resume(ctx, id) },
		After:  "paused.first", Want: `"paused.first"`,
	})
}

func (a *App) addChildren() {
	part := a.task("part", a.runItem)
	child := a.workflow("child", func(in ref) ref { return chain(in, a.first, part) })
	parent := register(a, sdk.NewWorkflow("parent", func(in sdk.Ref[[]string]) sdk.Ref[[]string] {
		return sdk.EachJob(in, child)
	}))
	plan := register(a, sdk.NewTask("plan", func(_ context.Context, name string) (sdk.Plan[string], error) {
		return sdk.Build("planned", name, func(in ref) ref { return chain(in, a.first, a.slow) })
	}))
	a.add(Case{
		Name:   "children",
		Start:  submitWith(parent, []string{"x", "y!"}),
		Before: "x.first x.first.part y!.first y!.first.part",
		After:  "y!.first.part",
		Want:   `["x.first.part","y!.first.part"]`,
	}, Case{
		Name:   "plan",
		Start:  submit(a.workflow("expand", func(in ref) ref { return sdk.Expand(in, plan) })),
		Before: "plan.first plan.first.slow", After: "plan.first.slow", Want: `"plan.first.slow"`,
	})
}

// compensated returns task with a compensation, which passes the task's result and its name to fn.
func (a *App) compensated(
	task *sdk.Task[string, string], name string, fn sdk.Func[string, string],
) *sdk.Task[string, string] {
	undo := sdk.NewTask(name, func(ctx context.Context, undo sdk.Undo[string, string]) (string, error) {
		if undo.Out == nil {
			return fn(ctx, undo.In+".uncertain."+name)
		}
		return fn(ctx, *undo.Out+"."+name)
	})
	return sdk.WithUndo(task, register(a, undo))
}

func (a *App) addSagas() {
	first := a.compensated(a.first, "undo", a.run)
	last := a.compensated(a.last, "slow-undo", a.runSlowly)
	a.add(Case{
		Name:   "saga",
		Start:  submit(a.workflow("saga", func(in ref) ref { return chain(in, first, a.slow, a.fail) })),
		Before: "saga.first saga.first.slow",
		After:  "saga.first.slow saga.first.slow.fail saga.first.undo",
		Want:   "FAILURE: rejected",
	}, Case{
		Name:   "undoing",
		Start:  submit(a.workflow("undoing", func(in ref) ref { return chain(in, first, last, a.fail) })),
		Before: "undoing.first undoing.first.last undoing.first.last.fail undoing.first.last.slow-undo",
		After:  "undoing.first.last.slow-undo undoing.first.undo",
		Want:   "FAILURE: rejected",
	})
}

func (a *App) addSignals() {
	a.add(Case{
		Name:   "signal",
		Start:  submit(a.workflow("signal", func(in ref) ref { return awaitApproval(chain(in, a.first)) })),
		Resume: approve,
		Before: "signal.first", Want: `"approved"`,
	}, Case{
		Name:    "buffered",
		Start:   submit(a.workflow("buffered", func(in ref) ref { return awaitApproval(chain(in, a.slow)) })),
		Advance: approve,
		Before:  "buffered.slow", After: "buffered.slow", Want: `"approved"`,
	})
}

// addMapReduce adds one job that is mapping and one that is reducing. The values are structs,
// because releases differ in how they store those.
func (a *App) addMapReduce() {
	type count struct{ N int }
	words := data.MapReduce("words", func(ctx context.Context, line string, emit func(string, count)) error {
		for word := range strings.SplitSeq(line, ",") {
			emit(word, count{N: 1})
		}
		_, err := a.runItem(ctx, line)
		return err
	}, func(ctx context.Context, word string, counts iter.Seq[count]) (total count, err error) {
		for c := range counts {
			total.N += c.N
		}
		if word == "slow" {
			_, err = a.runSlowly(ctx, "reducer")
		}
		return total, err
	}).Partitions(1)
	register(a, words)
	rows := func(ctx context.Context, c *sdk.Client, id string) (string, error) {
		table, err := words.Attach(c, id).Await(ctx)
		if err != nil {
			return "", err
		}
		var all []string
		for row, err := range table.All(ctx) {
			if err != nil {
				return "", err
			}
			all = append(all, fmt.Sprint(row.Key, "=", row.Value.N))
		}
		return strings.Join(all, " "), nil
	}
	a.add(Case{
		Name: "mapping", Start: submitWith(words, data.List("a,b").And(data.List("b,c!"))), Result: rows,
		Before: "a,b b,c!", After: "b,c!", Want: "a=1 b=2 c!=1",
	}, Case{
		Name: "reducing", Start: submitWith(words, data.List("d,slow").And(data.List("d,e"))), Result: rows,
		Before: "d,slow d,e reducer", After: "reducer", Want: "d=2 e=1 slow=1",
	}, Case{
		Name: "table", Start: submitWith(words, data.List("f,g,f")), Result: rows,
		Before: "f,g,f", Want: "f=2 g=1",
	})
}
