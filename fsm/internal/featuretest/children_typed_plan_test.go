package featuretest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/meta"
)

// typedPlan passes the field N of its input to a task.
func typedPlan(t *testing.T) []byte {
	n := dag.Pick(dag.Input(), "/N")
	n.As = &dag.As{Path: []dag.Member{{}}}
	return dag.Encode(fsmtest.Build(t, "typed", func(b *dag.Builder) { b.Output(b.Task("do", dag.Step{Task: "do", Input: n})) }))
}

func submitPlan(t *testing.T, o dag.Options, plan string) *fsmpb.Command {
	return fsmtest.Submit("a", fsmtest.Build(t, "planning", func(b *dag.Builder) {
		b.Output(b.Expand("steps", dag.Step{Input: dag.Input(), Options: o}))
	}), plan)
}

func TestExpand_TypesAndErrorDetailsStartWithVersion6(t *testing.T) {
	for version, want := range map[uint32]struct{ task, cause, details string }{
		meta.Version5: {"donull", "", ""},
		meta.Version6: {"do7", "test", `{"n":1}`},
	} {
		d, typed := newDriver(t, version), typedPlan(t)
		d.do(submitPlan(t, dag.Options{}, fmt.Sprintf(`{"graph":%s,"input":{"n":7},"typed_graph":%s}`, dag.WithoutTypes(typed), typed)))
		g, ok := d.running[want.task]
		if !ok {
			t.Fatalf("version %d runs %v, not %s", version, d.running, want.task)
		}
		failure := fsmtest.Failure(g, "no", true)
		failure.GetFailTask().Error.Details = `{"n":1}`
		d.do(failure)
		if e := d.Job(jobA).Error.Err; e.Type != "fanfold.JobFailed" || e.Cause != want.cause || e.Details != want.details {
			t.Errorf("version %d: %v", version, e)
		}
	}
}

// The expected texts are those of release 0.3.
func TestExpand_BelowVersion6RejectsATypedPlanInTheOldWords(t *testing.T) {
	typed := string(typedPlan(t))
	for plan, want := range map[string]string{
		typed: `unknown field "as"`,
		strings.Replace(typed, `"as":`, `"as":7,"later":`, 1):       `unknown field "as"`,
		strings.Replace(typed, `"as":`, `"_s":`, 1):                 `unknown field "_s"`,
		strings.Replace(typed, `"as":`, `"as":null,"as":`, 1):       `the field "as" is repeated`,
		strings.Replace(typed, `"at":"/N",`, `"at":"N","n":-1,`, 1): `cannot unmarshal number -1`,
	} {
		for _, o := range []dag.Options{{}, {PlanQueue: "q"}, {PlanScope: []string{"q"}}} {
			d := newDriver(t, meta.Version5)
			d.do(submitPlan(t, o, fmt.Sprintf(`{"graph":%s,"input":1}`, plan)))
			if got := d.Job(jobA).Error.Err.Message; !strings.Contains(got, want) {
				t.Errorf("%s: got %s, want %s", plan, got, want)
			}
		}
	}
}
