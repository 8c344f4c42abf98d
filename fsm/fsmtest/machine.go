package fsmtest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/kernel"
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

// Run acts as a worker until nothing more is granted. It reports all grants of r in one entry, with
// the commands that work returns, and repeats with that entry's result.
func (h *Harness) Run(t *testing.T, r *kernel.Result, work func(g kernel.Grant, in string) *fsmpb.Command) {
	t.Helper()
	for n := 0; len(r.Grants) > 0 || r.More; n++ {
		var cmds []*fsmpb.Command
		for _, g := range r.Grants {
			cmds = append(cmds, work(g, h.Input(g)))
		}
		r = h.Apply(cmds...)
		if n > 10_000 {
			t.Fatal("no end")
		}
		for i, a := range r.Answers {
			if a.Refusal != nil && a.Refusal.Code != kernel.CodeCanceled {
				t.Fatalf("%v: %v", cmds[i], a.Refusal)
			}
		}
	}
}

func sum(in string) string {
	n := 0
	for _, f := range strings.FieldsFunc(in, func(r rune) bool { return strings.ContainsRune("[],", r) }) {
		var x int
		fmt.Sscan(f, &x)
		n += x
	}
	return fmt.Sprint(n)
}

// Work is the usual work function for Run. The task "sum" adds up a list of numbers, and any other
// task returns its input.
func Work(g kernel.Grant, in string) *fsmpb.Command {
	if g.Kind == "sum" {
		return Complete(g, sum(in))
	}
	return Complete(g, in)
}

// GrantOfB returns the lease that session 1 holds for job "b".
func (h *Harness) GrantOfB(t *testing.T) kernel.Grant {
	v := h.M.View()
	defer v.Close()
	gs, _, err := v.Leases(1)
	if err != nil {
		t.Fatal(err)
	}
	for _, g := range gs {
		if g.Task.Job == JobID("b") {
			return g
		}
	}
	t.Fatal("b has no lease")
	return kernel.Grant{}
}
