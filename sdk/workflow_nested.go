package sdk

import (
	"context"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/sdk/internal/jsontype"
	"github.com/fanfold/fanfold/sdk/internal/worker"
)

// inline copies a finished workflow's steps into the builder of the given value, so that a nested
// workflow costs nothing at run time. Its steps get the prefix "name/", its input becomes that
// value, and none of its steps starts before the value is ready.
func inline(in anchor, at string, g *dag.Graph, tasks []*taskCore, step func(*settings)) anchor {
	b, err := in.live(at)
	if err != nil {
		return anchor{b: in.b, err: err}
	}
	if g.Again != nil {
		b.fail(at, "workflow %s uses Again (continue-as-new), so it must run as a child job: use ThenJob", g.Name)
		return b.failed()
	}
	var s settings
	step(&s)
	b.failAll(at, s.errs)
	after := b.afterNames(at, s.after)
	afterInput := slices.Clone(after)
	walkSteps(&in.expr, func(name string) { afterInput = append(afterInput, name) })
	slices.Sort(afterInput)
	afterInput = slices.Compact(afterInput)
	until := b.untilExpr(at, &s)
	c := copier{prefix: b.prefix(at, s.name, g.Name), input: in.expr}
	for i := range g.Steps {
		copied := c.step(&g.Steps[i])
		readsInput, follows := dependencies(&g.Steps[i])
		switch {
		case !follows && !readsInput: // nothing else orders this step after the nested workflow's input
			copied.After = afterInput
		case len(copied.After) == 0 && !refersToSteps(&g.Steps[i].Input):
			copied.After = after
		}
		if !follows && (until != nil || s.options.DelayMS > 0) { // delay only the first steps; the rest follow them
			if copied.Until != nil || copied.Options.DelayMS > 0 {
				b.fail(at, "workflow %s already begins with a delay: remove one of the two", g.Name)
			}
			copied.Until, copied.Options.DelayMS = until, s.options.DelayMS
		}
		if q := s.options.Queue; q != "" {
			if err := moveQueue(&copied, q, queuesOf(g)); err != nil {
				b.failAll(at, []error{err})
			}
		}
		overlay(&copied.Options, b.defaults.options, s.options)
		if s.namesUncertain && copied.Undo != nil {
			copied.Options.UndoUncertain = s.options.UndoUncertain
		}
		b.names[copied.Name] = true
		b.addStep(at, copied)
	}
	for _, t := range tasks {
		b.addTask(t)
	}
	return anchor{b: b, expr: c.expr(&g.Output)}
}

// dependencies reports whether a step of a nested workflow reads that workflow's input, and whether
// it follows another of its steps.
func dependencies(s *dag.Step) (readsInput, follows bool) {
	exprs := []*dag.Expr{&s.Input}
	for c := range s.When {
		exprs = append(exprs, &s.When[c].Of)
	}
	if s.Until != nil {
		exprs = append(exprs, s.Until)
	}
	return slices.ContainsFunc(exprs, refersToInput), len(s.After) > 0 || slices.ContainsFunc(exprs, refersToSteps)
}

func refersToInput(e *dag.Expr) bool {
	return e.Op == dag.OpInput || (e.Of != nil && refersToInput(e.Of)) ||
		slices.ContainsFunc(e.Any, func(x dag.Expr) bool { return refersToInput(&x) }) ||
		slices.ContainsFunc(e.Fields, func(f dag.Field) bool { return refersToInput(&f.Of) })
}

// prefix reserves and returns a unique prefix for the steps of a nested workflow.
func (b *builder) prefix(at, asked, fallback string) string {
	return b.reserve(at, asked, fallback, "/")
}

func refersToSteps(e *dag.Expr) bool {
	found := false
	walkSteps(e, func(string) { found = true })
	return found
}

// copier rewrites the steps of a nested workflow for the enclosing one.
type copier struct {
	prefix string
	input  dag.Expr
}

func (c copier) step(s *dag.Step) dag.Step {
	copied := *s
	copied.Name = c.prefix + s.Name
	copied.Input = c.expr(&s.Input)
	copied.When = nil
	for _, w := range s.When {
		copied.When = append(copied.When, dag.Condition{Of: c.expr(&w.Of), Is: w.Is, Not: w.Not})
	}
	if s.Until != nil {
		until := c.expr(s.Until)
		copied.Until = &until
	}
	copied.After = nil
	for _, name := range s.After {
		copied.After = append(copied.After, c.prefix+name)
	}
	return copied
}

func (c copier) expr(e *dag.Expr) dag.Expr {
	switch e.Op {
	case dag.OpInput:
		return c.input
	case dag.OpStep:
		return dag.Expr{Op: dag.OpStep, Step: c.prefix + e.Step}
	}
	copied := dag.Expr{Op: e.Op, Value: e.Value, N: e.N, At: e.At, As: e.As}
	for i := range e.Any {
		copied.Any = append(copied.Any, c.expr(&e.Any[i]))
	}
	for _, f := range e.Fields {
		copied.Fields = append(copied.Fields, dag.Field{Name: f.Name, Of: c.expr(&f.Of)})
	}
	if e.Of != nil {
		of := c.expr(e.Of)
		copied.Of = &of
	}
	return copied
}

// overlay fills a nested step's unset options from the outer workflow's defaults, and then applies
// the options given where the workflow is nested.
func overlay(o *dag.Options, defaults, given dag.Options) {
	pick(&o.Queue, defaults.Queue, given.Queue)
	pick(&o.Priority, defaults.Priority, given.Priority)
	pick(&o.TimeoutMS, defaults.TimeoutMS, given.TimeoutMS)
	pick(&o.HardTimeoutMS, defaults.HardTimeoutMS, given.HardTimeoutMS)
	pick(&o.HeartbeatMS, defaults.HeartbeatMS, given.HeartbeatMS)
	pick(&o.AtMostOnce, defaults.AtMostOnce, given.AtMostOnce)
	pick(&o.Retry, defaults.Retry, given.Retry)
}

func pick[T any](field *T, fallback, given T) {
	if reflect.ValueOf(field).Elem().IsZero() {
		*field = fallback
	}
	if !reflect.ValueOf(&given).Elem().IsZero() {
		*field = given
	}
}

// ThenJob runs a workflow as a child job (a child workflow), which has its own ID and dashboard
// page and can be retried or canceled separately. The parent holds no worker while it waits.
//
//	shipped := sdk.ThenJob(order, Ship)
//
// If the child fails, the parent fails, and a retry of the parent resumes the child. If the parent
// fails or is canceled, the child is canceled and compensated, unless it is Detached. The child has
// its workflow's JobTimeout, and its parent's version, retention and default queue.
//
// To run a workflow's steps as part of the same job, use Then.
func ThenJob[In, Out any](in Ref[In], w *Workflow[In, Out], opts ...JobStepOption) Ref[Out] {
	return Ref[Out]{at: addChild(in.at, caller(1), &w.def, dag.StepJob, applyJobStep(opts, false))}
}

// ThenJobSettled is ThenJob that catches the child's failure. If the child fails or is canceled,
// the parent waits for the child's compensation and then continues. The result holds either the
// child's Value or its Error: the type and message of the task that failed.
//
//	booked := sdk.ThenJobSettled(trip, BookFlight)
//	told := sdk.Then(booked, Notify) // Notify takes a Settled[Ticket]
//
// A retry of the parent does not run a caught child again.
func ThenJobSettled[In, Out any](in Ref[In], w *Workflow[In, Out], opts ...JobStepOption) Ref[Settled[Out]] {
	return Ref[Settled[Out]]{at: addChild(in.at, caller(1), &w.def, dag.StepJob, applyJobStep(opts, true))}
}

// Detached lets a child job keep running when its parent fails or is canceled. The parent still
// waits for the child's result, but does not compensate it or pass on its retention.
func Detached() JobStepOnly {
	return func(s *settings) { s.options.Detached = true }
}

// LockBy runs a child job under a lock. pointer is a JSON pointer to a string or number in the
// child's input, or "" for the whole input. The child queues for that key of the shared scope like a
// job with the conflict policy [Wait], and holds it until it finishes.
//
//	paid := sdk.ThenJob(order, Charge, sdk.LockBy("accounts", "/account"))
//
// The step fails if an ancestor of the child has the same key, or if the cluster cannot read the
// key, as with a [Codec].
func LockBy(scope, pointer string) JobStepOnly {
	return func(s *settings) {
		if !validName(scope) || !dag.ValidPointer(pointer) {
			s.fail("LockBy(%q, %q): it needs the name of a scope and a JSON pointer, such as /account/id", scope, pointer)
			return
		}
		s.options.LockScope, s.options.LockBy = scope, pointer
	}
}

// jobStepOption applies the option to the step's child job, overriding the child's workflow.
func (o JobOption) jobStepOption(s *settings) {
	var child submitSettings
	o(&child)
	s.errs = append(s.errs, child.errs...)
	if ms := child.job.GetOptions().GetTimeoutMs(); ms > 0 {
		s.options.JobTimeoutMS = ms
	}
}

//go:noinline
func applyJobStep(opts []JobStepOption, settled bool) func(*settings) {
	return func(s *settings) {
		for _, o := range opts {
			o.jobStepOption(s)
		}
		s.options.Settled = settled
	}
}

// addChild adds a step that runs w as one child job or as one for each item.
func addChild(in anchor, at string, w *workflowDef, kind dag.StepKind, apply func(*settings)) anchor {
	b, err := in.live(at)
	if err != nil {
		return anchor{b: in.b, err: err}
	}
	var s settings
	for _, o := range w.defaults {
		if o, ok := o.(JobOption); ok {
			o.jobStepOption(&s)
		}
	}
	apply(&s)
	b.defaults.unset = append(b.defaults.unset, w.unset...)
	b.failAll(at, s.errs)
	step := dag.Step{
		Kind: kind, Name: b.stepName(at, s.name, w.name), Task: w.name, Graph: w.encoded,
		Input: in.expr, Options: s.options, After: b.afterNames(at, s.after), Until: b.untilExpr(at, &s),
	}
	for _, t := range w.tasks {
		b.addTask(t)
	}
	return b.addStep(at, step)
}

// EachJobOption is an option of EachJob and EachJobSettled: MaxParallel, Tolerate, TolerateShare,
// Detached, JobTimeout, or an option that every step accepts.
type EachJobOption interface{ eachJobOption(*settings) }

func (o StepOnly) eachJobOption(s *settings) { o(s) }

func (o SpreadOnly) eachJobOption(s *settings) { o(s) }

func (o JobStepOnly) eachJobOption(s *settings) { o(s) }

func (o EachOnly) eachJobOption(s *settings) { o(s) }

func (o JobOption) eachJobOption(s *settings) { o.jobStepOption(s) }

// EachJob fans out to child workflows: it runs one child job for each item of a list, as ThenJob
// does for one value, and returns their results in item order.
//
//	receipts := sdk.EachJob(orders, Buy, sdk.MaxParallel(5), sdk.Tolerate(2))
//
// At most 1,000 children run at a time, or fewer with MaxParallel. The list may have 100,000 items.
//
// If a child fails, the parent fails and the other children are canceled; a retry of the parent
// resumes those that did not succeed. With Tolerate or TolerateShare, that many children may fail
// or be canceled. They are left out of the result, and a retry does not run them again.
func EachJob[In, Out any](in Ref[[]In], w *Workflow[In, Out], opts ...EachJobOption) Ref[[]Out] {
	return Ref[[]Out]{at: addChild(in.at, caller(1), &w.def, dag.StepJobs, applyEachJob(&w.def, opts, false))}
}

// EachJobSettled is EachJob that catches every child's failure, as ThenJobSettled does: each item
// of the result holds either a Value or an Error.
func EachJobSettled[In, Out any](in Ref[[]In], w *Workflow[In, Out], opts ...EachJobOption) Ref[[]Settled[Out]] {
	return Ref[[]Settled[Out]]{at: addChild(in.at, caller(1), &w.def, dag.StepJobs, applyEachJob(&w.def, opts, true))}
}

//go:noinline
func applyEachJob(w *workflowDef, opts []EachJobOption, settled bool) func(*settings) {
	return func(s *settings) {
		for _, o := range opts {
			o.eachJobOption(s)
		}
		s.options.Settled = settled
		if err := checkList(reflect.SliceOf(w.in)); err != nil {
			s.errs = append(s.errs, err)
		}
		if settled && s.options.Tolerant() {
			s.fail("EachJobSettled does not take Tolerate: it already returns every failure as a value")
		}
		if s.options.RunAll || s.options.Partial() {
			s.fail("RunAll, Need and NeedShare apply to Each, not to child jobs")
		}
	}
}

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

// checkPlan warns about tasks of a plan that were declared after the given serial, which means
// while the planning handler ran. Their handlers are probably closures, which no worker has.
func checkPlan(ctx context.Context, p planner, serial uint64) {
	for _, core := range p.plannedTasks() {
		if core.serial > serial && core.run != nil {
			worker.AttemptOf(ctx, "Expand").WarnOfMistake("a task of a plan was declared inside the planning handler: workers run the handler that they "+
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
// parent still fails if the planning task fails or its plan is invalid.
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
