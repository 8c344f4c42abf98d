package fsmtest

import (
	"fmt"
	"testing"

	"github.com/fanfold/fanfold/dag"
)

// Build returns the graph that f defines. It fails the test if the graph is invalid.
func Build(t testing.TB, name string, f func(b *dag.Builder)) *dag.Graph {
	t.Helper()
	b := dag.NewBuilder(name)
	f(b)
	g, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	return g
}

// Chain returns a graph of n steps "s0", "s1", ..., each of which runs task "t" on the previous
// result.
func Chain(t testing.TB, n int) *dag.Graph {
	return Build(t, "chain", func(b *dag.Builder) {
		v := dag.Input()
		for i := range n {
			v = b.Task(fmt.Sprintf("s%d", i), dag.Step{Task: "t", Input: v})
		}
		b.Output(v)
	})
}

// MapFold returns a graph whose step "m" maps task "t" over the input list, and whose step "f" sums
// the results as they arrive.
func MapFold(t testing.TB, fanIn uint32, o dag.Options) *dag.Graph {
	return Build(t, "mapfold", func(b *dag.Builder) {
		m := b.Map("m", dag.Step{Task: "t", Input: dag.Input(), Options: o})
		b.Output(b.Fold("f", dag.Step{Task: "sum", Input: m, Options: dag.Options{FanIn: fanIn, Retry: o.Retry}}))
	})
}

// OneStep returns a graph with the single step "s", which runs task "t" with the given options.
func OneStep(t testing.TB, o dag.Options) *dag.Graph {
	t.Helper()
	b := dag.NewBuilder("one")
	b.Output(b.Task("s", dag.Step{Task: "t", Input: dag.Input(), Options: o}))
	g, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	return g
}

// Graphs returns the graphs of random jobs that every cluster version supports.
func Graphs(t testing.TB) []*dag.Graph {
	quick := dag.Retry{MaxAttempts: 2, FirstMS: 100, CrashLimit: 2}
	diamond := Build(t, "diamond", func(b *dag.Builder) {
		a := b.Task("a", dag.Step{Task: "t", Input: dag.Input(), Options: dag.Options{Retry: quick}})
		l := b.Task("l", dag.Step{Task: "u", Input: a, Options: dag.Options{Priority: 2}})
		r := b.Task("r", dag.Step{Task: "t", Input: a, Options: dag.Options{Retry: quick}})
		b.Output(b.Task("j", dag.Step{Task: "t", Input: dag.Object(dag.Field{Name: "l", Of: l}, dag.Field{Name: "r", Of: r})}))
	})
	two := Build(t, "two", func(b *dag.Builder) {
		m := b.Map("m", dag.Step{
			Task: "t", Input: dag.Chunk(dag.Input(), 2), Options: dag.Options{Retry: quick, Tolerate: 2, MaxParallel: 3},
		})
		m2 := b.Map("m2", dag.Step{Task: "u", Input: dag.Flatten(m), Options: dag.Options{Settled: true, Retry: quick}})
		f := b.Fold("f", dag.Step{Task: "t", Input: m2, Options: dag.Options{FanIn: 2}})
		b.Output(b.Task("end", dag.Step{Task: "u", Input: f}))
	})
	limited := Build(t, "limited", func(b *dag.Builder) {
		late := dag.Retry{
			MaxAttempts: 3, FirstMS: 100, DeadlineMS: 500, DiscardOn: []string{"Unwanted"},
			PermanentOn: []string{"Hopeless"},
		}
		a := b.Task("a", dag.Step{
			Task: "t", Input: dag.Input(),
			Options: dag.Options{TimeoutMS: 100, HeartbeatMS: 50, QueueWaitMS: 300, Retry: late},
		})
		m := b.Map("m", dag.Step{
			Task: "u", Input: dag.Const([]byte("[1,2,3]")), After: []string{"a"},
			Options: dag.Options{HardTimeoutMS: 200, HeartbeatMS: 50, Retry: late, Tolerate: 1},
		})
		b.Output(dag.Object(dag.Field{Name: "a", Of: a}, dag.Field{Name: "m", Of: m}))
	})
	return []*dag.Graph{
		limited, Chain(t, 1), Chain(t, 3), diamond, two,
		MapFold(t, 2, dag.Options{MaxParallel: 4, Retry: quick, Tolerate: 1}),
		Build(t, "wide", func(b *dag.Builder) {
			var fs []dag.Field
			for i := range 40 {
				fs = append(fs, dag.Field{
					Name: fmt.Sprint("x", i),
					Of: b.Task(fmt.Sprint("x", i), dag.Step{
						Task: "t", Input: dag.Input(), Options: dag.Options{Retry: quick},
					}),
				})
			}
			b.Output(dag.Object(fs...))
		}),
	}
}

// Slow returns a MapFold whose slow items are executed speculatively.
func Slow(t testing.TB) *dag.Graph {
	return MapFold(t, 2, dag.Options{
		CopySlow: true, Retry: dag.Retry{MaxAttempts: 2, FirstMS: 100, CrashLimit: 2}, HardTimeoutMS: 5_000,
	})
}

// Early returns a graph with two maps that finish early. The first needs two results and has a
// compensation, and the second needs half of its results.
func Early(t testing.TB) *dag.Graph {
	quick := dag.Retry{MaxAttempts: 2, FirstMS: 100, CrashLimit: 2}
	return Build(t, "early", func(b *dag.Builder) {
		m := b.Map("m", dag.Step{
			Task: "t", Input: dag.Input(), Undo: &dag.Undo{Task: "u"},
			Options: dag.Options{Need: 2, MaxParallel: 3, Retry: quick},
		})
		half := b.Map("half", dag.Step{Task: "u", Input: m, Options: dag.Options{NeedMilli: 500, RunAll: true, Retry: quick}})
		f := b.Fold("f", dag.Step{Task: "sum", Input: dag.Flatten(half), Options: dag.Options{FanIn: 2, Retry: quick}})
		b.Output(b.Task("last", dag.Step{Task: "t", Input: f, Options: dag.Options{Retry: quick}}))
	})
}

// Delayed returns a graph with a task, a map and a fold that each wait for a delay after their
// dependencies finish.
func Delayed(t testing.TB) *dag.Graph {
	quick := dag.Retry{MaxAttempts: 2, FirstMS: 100, CrashLimit: 2}
	return Build(t, "delayed", func(b *dag.Builder) {
		a := b.Task("a", dag.Step{Task: "t", Input: dag.Input(), Options: dag.Options{DelayMS: 300, Retry: quick}})
		m := b.Map("m", dag.Step{
			Task: "u", Input: dag.Const([]byte("[1,2,3]")), After: []string{"a"},
			Options: dag.Options{DelayMS: 500, Retry: quick},
		})
		f := b.Fold("f", dag.Step{Task: "sum", Input: m, Options: dag.Options{DelayMS: 200, FanIn: 2, Retry: quick}})
		n := b.Task("n", dag.Step{Task: "t", Input: a})
		b.Output(dag.Object(dag.Field{Name: "f", Of: f}, dag.Field{Name: "n", Of: n}))
	})
}

// Choosing returns a graph that takes one branch if the first item of its input is 1, and another
// branch otherwise.
func Choosing(t testing.TB) *dag.Graph {
	quick := dag.Retry{MaxAttempts: 2, FirstMS: 100, CrashLimit: 2}
	first, one := dag.Pick(dag.Input(), "/0"), []dag.Raw{dag.Raw("1")}
	return Build(t, "choosing", func(b *dag.Builder) {
		a := b.Task("a", dag.Step{Task: "t", Input: dag.Input(), Options: dag.Options{Retry: quick}})
		yes := b.Task("yes", dag.Step{
			Task: "u", Input: a, When: []dag.Condition{{Of: first, Is: one}}, Options: dag.Options{Retry: quick},
		})
		more := b.Map("more", dag.Step{Task: "u", Input: yes})
		no := b.Map("no", dag.Step{
			Task: "t", Input: dag.Const([]byte("[1,2]")), When: []dag.Condition{{Of: first, Is: one, Not: true}},
			Options: dag.Options{DelayMS: 50},
		})
		sum := b.Fold("sum", dag.Step{Task: "sum", Input: no})
		last := b.Task("last", dag.Step{
			Task: "t", Input: dag.First(more, sum), After: []string{"yes"},
			Options: dag.Options{Retry: quick, Settled: true},
		})
		b.Output(dag.Object(dag.Field{Name: "last", Of: last}, dag.Field{Name: "yes", Of: yes}))
	})
}

// Racing returns a graph with a race that needs two of three branches. One branch is itself a race,
// whose loser keeps running.
func Racing(t testing.TB) *dag.Graph {
	quick := dag.Options{Retry: dag.Retry{MaxAttempts: 2, FirstMS: 100, CrashLimit: 2}}
	return Build(t, "racing", func(b *dag.Builder) {
		a := b.Task("a", dag.Step{Task: "t", Input: dag.Input(), Options: quick})
		m := b.Map("m", dag.Step{Task: "u", Input: dag.Const([]byte("[1,2,3]")), Options: quick})
		f := b.Fold("f", dag.Step{Task: "sum", Input: m, Options: dag.Options{FanIn: 2, Retry: quick.Retry}})
		w := b.Signal("w", dag.Step{Task: "go", Input: dag.Input(), Options: dag.Options{WithinMS: 1000, LateFails: true}})
		x := b.Task("x", dag.Step{Task: "t", Input: dag.Input(), Options: dag.Options{DelayMS: 100, Retry: quick.Retry}})
		inner := b.Some("inner", []dag.Expr{w, x}, dag.Options{LetRun: true})
		some := b.Some("some", []dag.Expr{b.Task("b", dag.Step{Task: "t", Input: a, Options: quick}), f, inner}, dag.Options{Need: 2})
		b.Output(b.Task("last", dag.Step{Task: "t", Input: some, Options: quick}))
	})
}

// Crowd returns a graph that starts a child job for each input item, two at a time, and one more
// from a graph that it expands at run time.
func Crowd(t testing.TB) *dag.Graph {
	once := dag.Options{Retry: dag.Retry{MaxAttempts: 1, CrashLimit: 1}}
	inner := Build(t, "one", func(b *dag.Builder) { b.Output(b.Task("a", dag.Step{Task: "t", Input: dag.Input(), Options: once})) })
	return Build(t, "crowd", func(b *dag.Builder) {
		all := b.Jobs("all", inner, dag.Step{Input: dag.Input(), Options: dag.Options{MaxParallel: 2}})
		plan := dag.Const([]byte(`{"graph":` + string(dag.Encode(inner)) + `,"input":[1]}`))
		b.Output(b.Task("last", dag.Step{Task: "u", Input: all, After: []string{"more"}, Options: once}))
		b.Expand("more", dag.Step{Input: plan})
	})
}

// Restless returns a graph that continues as new if the first item of its input is 1.
func Restless(t testing.TB) *dag.Graph {
	quick := dag.Options{Retry: dag.Retry{MaxAttempts: 2, FirstMS: 100, CrashLimit: 2}}
	return Build(t, "restless", func(b *dag.Builder) {
		s := b.Signal("s", dag.Step{Task: "go", Input: dag.Input(), Options: dag.Options{WithinMS: 500, Subject: "/0"}})
		m := b.Map("m", dag.Step{Task: "t", Input: dag.Input(), After: []string{"s"}, Undo: &dag.Undo{Task: "u"}, Options: quick})
		b.Again(dag.Again{
			When:  []dag.Condition{{Of: dag.Pick(dag.Input(), "/0"), Is: []dag.Raw{dag.Raw("1")}}},
			Input: dag.Const([]byte("[2,3]")),
		})
		b.Output(b.Task("last", dag.Step{
			Task: "t", Input: dag.Object(dag.Field{Name: "m", Of: m}, dag.Field{Name: "s", Of: s}), Options: quick,
		}))
	})
}

// Listening returns a graph that waits twice for the signal "go". The first wait takes the first
// input item as its subject.
func Listening(t testing.TB) *dag.Graph {
	return Build(t, "listening", func(b *dag.Builder) {
		a := b.Signal("a", dag.Step{Task: "go", Input: dag.Input(), Options: dag.Options{WithinMS: 2000, Subject: "/0"}})
		n := b.Task("n", dag.Step{Task: "t", Input: a})
		c := b.Signal("c", dag.Step{
			Task: "go", Input: dag.Input(), After: []string{"n"},
			Options: dag.Options{WithinMS: 1000, LateFails: true, DelayMS: 10},
		})
		b.Output(dag.Object(dag.Field{Name: "a", Of: a}, dag.Field{Name: "c", Of: c}, dag.Field{Name: "n", Of: n}))
	})
}

// Saga returns a graph in which a task and a map have compensations, and the two steps after them
// do not.
func Saga(t testing.TB) *dag.Graph {
	once := dag.Retry{MaxAttempts: 1, CrashLimit: 1}
	return Build(t, "saga", func(b *dag.Builder) {
		a := b.Task("a", dag.Step{Task: "t", Input: dag.Input(), Undo: &dag.Undo{Task: "u"}, Options: dag.Options{Retry: once}})
		m := b.Map("m", dag.Step{
			Task: "t", Input: a, Undo: &dag.Undo{Task: "u", Options: dag.Options{Retry: once}},
			Options: dag.Options{Retry: once},
		})
		f := b.Fold("f", dag.Step{Task: "sum", Input: m, Options: dag.Options{FanIn: 2, Retry: once}})
		b.Output(b.Task("last", dag.Step{Task: "t", Input: f, Options: dag.Options{Retry: once}}))
	})
}

// Family returns a graph with a child job that has a child job of its own.
func Family(t testing.TB) *dag.Graph {
	once := dag.Options{Retry: dag.Retry{MaxAttempts: 1, CrashLimit: 1}}
	graph := func(name string, inner *dag.Graph) *dag.Graph {
		return Build(t, name, func(b *dag.Builder) {
			a := b.Task("a", dag.Step{Task: "t", Input: dag.Input(), Options: once})
			if inner != nil {
				a = b.Job("job", inner, dag.Step{Input: a})
			}
			b.Output(b.Task("b", dag.Step{Task: "u", Input: a, Options: once}))
		})
	}
	return graph("outer", graph("middle", graph("inner", nil)))
}
