package featuretest

import (
	"strings"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
)

func TestExplain_HasAReasonForAnItemOfAMapThatLostARace(t *testing.T) {
	h := fsmtest.NewHarness(t)
	g := fsmtest.Build(t, "race", func(b *dag.Builder) {
		slow := b.Map("slow", dag.Step{Task: "nobody", Input: dag.Input()})
		fast := b.Task("fast", dag.Step{Task: "t", Input: dag.Input()})
		b.Output(b.Task("last", dag.Step{Task: "nobody", Input: b.Some("first", []dag.Expr{slow, fast}, dag.Options{})}))
	})
	h.Apply(kernel.FinishUpgrade(meta.Version), fsmtest.OpenWorker("w", 1, "t"))
	h.Apply(fsmtest.Complete(h.Apply(fsmtest.Submit("a", g, `[1,2]`)).Grants[0], `1`))
	v := h.M.View()
	defer v.Close()
	e, err := v.Explain(fsmtest.JobID("a"), "slow", new(uint64(0)))
	if err != nil || len(e.Reasons) == 0 || !strings.Contains(e.Reasons[0].Text, "SKIPPED") {
		t.Errorf("explained as %+v: %v", e, err)
	}
}
