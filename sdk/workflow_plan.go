package sdk

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/sdk/internal/jsontype"
)

// Plan is a workflow and its input, built by a task at run time. Build creates it; Expand runs it.
type Plan[Out any] struct {
	_     [0]func(Out)
	graph []byte
	input []byte
	tasks []*taskCore // nil in a decoded plan
}

type planDoc struct {
	Graph      json.RawMessage `json:"graph"`
	Input      json.RawMessage `json:"input"`
	TypedGraph json.RawMessage `json:"typed_graph,omitempty"` // see splitGraph
}

func encodePlan(graph, input []byte) ([]byte, error) {
	plain, typed := splitGraph(graph)
	return json.Marshal(planDoc{Graph: plain, Input: input, TypedGraph: typed})
}

func decodePlan(doc []byte) (graph, input []byte, err error) {
	var d planDoc
	err = json.Unmarshal(doc, &d)
	if d.TypedGraph != nil {
		d.Graph = d.TypedGraph
	}
	return d.Graph, d.Input, err
}

// planner is any Plan.
type planner interface{ plannedTasks() []*taskCore }

func (p Plan[Out]) plannedTasks() []*taskCore { return p.tasks }

// checkPlan warns about tasks of a plan that were declared after the given serial, which means while
// the planning handler ran. Their handlers are probably closures, which no worker has.
func checkPlan(ctx context.Context, p planner, serial uint64) {
	for _, core := range p.plannedTasks() {
		if core.serial > serial && core.run != nil {
			attemptOf(ctx, "Expand").warn("a task of a plan was declared inside the planning handler: workers run the handler that they "+
				"have registered under its name, not this one; pass values through the task's input", "planned", core.name, "declared", core.at)
			return
		}
	}
}

// MarshalJSON encodes the plan in the form that the cluster reads.
func (p Plan[Out]) MarshalJSON() ([]byte, error) { return encodePlan(p.graph, p.input) }

// UnmarshalJSON decodes a plan that MarshalJSON encoded.
func (p *Plan[Out]) UnmarshalJSON(doc []byte) error {
	var err error
	p.graph, p.input, err = decodePlan(doc)
	return err
}

// Build creates a plan with the given input. It calls graph as NewWorkflow calls its build
// function. A plan holds only the names of its tasks, so declare them outside the planning handler:
// a closure does not travel with it.
func Build[In, Out any](name string, in In, graph func(in Ref[In]) Ref[Out]) (Plan[Out], error) {
	b := newBuilder(name, nil, caller(1))
	encoded, input, err := b.finishPlan((*In)(nil), in, graph(Ref[In]{at: b.input()}).at)
	return Plan[Out]{graph: encoded, input: input, tasks: b.tasks}, err
}

// finishPlan returns the encoded graph and input of a plan. For inType, see pointee.
func (b *builder) finishPlan(inType, in any, out anchor) (graph, input []byte, err error) {
	var w workflowDef
	if err := w.define(b, inType, out); err != nil {
		return nil, nil, err
	}
	if input, err = jsontype.Marshal(w.in, in); err != nil {
		return nil, nil, fmt.Errorf("sdk: plan %s: %w", b.name, err)
	}
	return w.encoded, input, nil
}

// Expand runs a dynamic workflow: it runs a task that returns a Plan, and then runs the plan as a
// child job, as ThenJob does.
//
//	var PlanEdit = sdk.NewTask("plan", func(_ context.Context, text string) (sdk.Plan[string], error) {
//		return sdk.Build("edit", text, func(s sdk.Ref[string]) sdk.Ref[string] {
//			return sdk.Then(s, Trim)
//		})
//	})
//
//	edited := sdk.Expand(text, PlanEdit, sdk.JobTimeout(time.Minute))
//
// The options apply to the child job. Workers must register every task that a plan may contain.
// The cluster reads the plan, so a Codec encodes neither the plan nor its input.
func Expand[In, Out any](in Ref[In], plan *Task[In, Plan[Out]], opts ...JobStepOption) Ref[Out] {
	return Ref[Out]{at: addExpand(in.at, caller(1), plan.def, applyJobStep(opts, false))}
}

// ExpandSettled is Expand that catches the failure of the planned job, as ThenJobSettled does. The
// parent still fails if the planning task fails or its plan is invalid. Requires cluster version 5.
func ExpandSettled[In, Out any](in Ref[In], plan *Task[In, Plan[Out]], opts ...JobStepOption) Ref[Settled[Out]] {
	return Ref[Settled[Out]]{at: addExpand(in.at, caller(1), plan.def, applyJobStep(opts, true))}
}

func addExpand(in anchor, at string, plan *taskDef, apply func(*settings)) anchor {
	planned := plan.addTo(in, at, nil)
	b, err := planned.live(at)
	if err != nil {
		return anchor{b: planned.b, err: err}
	}
	var s settings
	apply(&s)
	b.failAll(at, s.errs)
	return b.addStep(at, dag.Step{
		Kind: dag.StepExpand, Name: b.stepName(at, s.name, plan.core.name+".steps"), Input: planned.expr, Options: s.options,
		After: b.afterNames(at, s.after), Until: b.untilExpr(at, &s),
	})
}
