package kernel_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/kernel"
)

// Each counter of Work is at least the amount of work that it measures, and at most ten times that.
func TestWork_CountsWhatAnEntryCausesToBeDone(t *testing.T) {
	wide := func(steps int) *dag.Graph {
		return fsmtest.Build(t, "wide", func(b *dag.Builder) {
			for i := range steps {
				b.Task(fmt.Sprint("s", i), dag.Step{Task: "t", Input: dag.Input()})
			}
			b.Output(dag.Result("s0"))
		})
	}
	long := "[" + strings.Repeat("1,", 50_000) + "1]"
	h := fsmtest.NewHarness(t)
	h.Apply(fsmtest.Submit("warm", wide(1), `1`), fsmtest.Submit("warm2", fsmtest.MapFold(t, 2, dag.Options{}), `[1]`))
	for _, c := range []struct {
		name  string
		work  kernel.Work
		count func(kernel.Work) int
		least int
	}{
		{"steps of a graph", h.Apply(fsmtest.Submit("a", wide(1000), `1`)).Work, func(w kernel.Work) int { return w.Steps }, 1000},
		{"keys that are written", h.Apply(fsmtest.Submit("b", wide(1000), `1`)).Work, func(w kernel.Work) int { return w.KeysWritten }, 1000},
		{"steps of a job that is canceled", h.Apply(fsmtest.Cancel(fsmtest.JobID("a"))).Work, func(w kernel.Work) int { return w.Steps }, 1000},
		{"bytes of a list", h.Apply(fsmtest.Submit("c", fsmtest.MapFold(t, 2, dag.Options{}), long)).Work, func(w kernel.Work) int { return w.BytesScanned }, len(long)},
		{"bytes that are written", h.Apply(fsmtest.Submit("d", fsmtest.Chain(t, 1), long)).Work, func(w kernel.Work) int { return w.BytesWritten }, len(long)},
	} {
		if got := c.count(c.work); got < c.least || got > 10*c.least {
			t.Errorf("%s: counted %d of %d: %+v", c.name, got, c.least, c.work)
		}
	}
	if w := h.Apply(fsmtest.Submit("e", wide(1), `1`)).Work; w.Micros() > 100 || w.KeysWritten == 0 {
		t.Errorf("a small job takes %+v", w)
	}
}
