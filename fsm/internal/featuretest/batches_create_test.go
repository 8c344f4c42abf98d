package featuretest

import (
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
)

func TestCreateBatch_ARepetitionMayAddTypes(t *testing.T) {
	typed := func(pointer string) []byte {
		part := dag.Pick(dag.Input(), pointer)
		part.As = &dag.As{Path: []dag.Member{{}}}
		return dag.Encode(fsmtest.Build(t, "w", func(b *dag.Builder) { b.Output(b.Task("s", dag.Step{Task: "t", Input: part})) }))
	}
	create := func(graph []byte) *fsmpb.Command {
		c := fsmtest.NewBatch(t, "B")
		c.OnSuccess.Graph = graph
		return fsmtest.CreateBatchCmd(c)
	}
	h := fsmtest.NewHarness(t)
	h.Apply(kernel.FinishUpgrade(meta.Version5))
	h.Created(create(dag.WithoutTypes(typed("/data"))))
	h.Apply(kernel.FinishUpgrade(meta.Version6))
	if a := h.Answer(create(typed("/data"))); !a.Existing {
		t.Errorf("%+v", a)
	}
	h.Refused(create(typed("/name")), refusal.CodeConflict)
}
