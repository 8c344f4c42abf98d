package kernel_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// From cluster version 2 on, a step may depend on 5,000 others, and no entry of such a job is
// expensive.
func TestWide_AStepMayWaitForThousands(t *testing.T) {
	const others = 5000
	h := fsmtest.NewHarness(t)
	h.M.Opts.CheckInvariants = false // too slow for so many steps
	h.Apply(fsmtest.OpenWorker("w", 500, "t", "last"))
	c := fsmtest.Submit("a", fsmtest.Build(t, "wide", func(b *dag.Builder) {
		last := dag.Step{Task: "last", Input: dag.Input()}
		for i := range others {
			name := fmt.Sprint("s", i)
			b.Task(name, dag.Step{Task: "t", Input: dag.Input()})
			last.After = append(last.After, name)
		}
		b.Output(b.Task("last", last))
	}), "1")
	if r := h.Apply(c).Answers[0].Refusal; r == nil || !strings.Contains(r.Message, "cluster upgrade finish") {
		t.Fatalf("version 1 answers %+v", r)
	}
	h.Apply(kernel.FinishUpgrade(kernel.Version))
	r := h.Apply(c)
	if r.Answers[0].Refusal != nil {
		t.Fatal(r.Answers[0].Refusal)
	}
	done := 0
	for len(r.Grants) > 0 {
		if m := r.Work.Micros(); m > 100_000 {
			t.Errorf("an entry takes about %d us", m)
		}
		var reports []*fsmpb.Command
		for _, g := range r.Grants {
			if g.Kind == "last" && done != others {
				t.Errorf("the last step began after %d of %d others", done, others)
			}
			reports = append(reports, fsmtest.Complete(g, "1"))
		}
		done += len(r.Grants)
		r = h.Apply(reports...)
	}
	if j := h.Job(fsmtest.JobID("a")); j.State != record.JobSuccess || done != others+1 {
		t.Errorf("%s after %d tasks", j.State, done)
	}
}
