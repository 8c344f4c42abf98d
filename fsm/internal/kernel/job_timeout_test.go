package kernel_test

import (
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
)

func TestJobTimeout_NamesTheStepThatWasRunning(t *testing.T) {
	g := fsmtest.Build(t, "export", func(b *dag.Builder) {
		b.Task("a-finally", dag.Step{Task: "t", Input: dag.Input(), Finally: true})
		b.Task("b-delayed", dag.Step{Task: "t", Input: dag.Input(), Options: dag.Options{DelayMS: 5000}})
		b.Task("c-queued", dag.Step{Task: "unserved", Input: dag.Input()})
		b.Output(b.Task("d-running", dag.Step{Task: "t", Input: dag.Input()}))
	})
	for task, want := range map[string]string{"t": "d-running", "other": "c-queued"} {
		h := fsmtest.NewHarness(t)
		h.Apply(kernel.FinishUpgrade(meta.Version), fsmtest.OpenWorker("w", 1, task))
		h.Apply(fsmtest.With(fsmtest.Submit("a", g, `1`), &fsmpb.JobOptions{TimeoutMs: 1000}))
		h.Now += 1000
		h.Apply()
		if e := h.Job(fsmtest.JobID("a")).Error; e == nil || e.Step != want {
			t.Errorf("with a worker for %s, the error is %+v, want one of step %s", task, e, want)
		}
	}
}
