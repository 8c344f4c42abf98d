package sdk

import (
	"reflect"
	"slices"

	"github.com/fanfold/fanfold/dag"
)

// inline copies a finished workflow's steps into the builder of in, so that a nested workflow costs
// nothing at run time. Its steps get the prefix "name/", its input becomes the value in, and none
// of its steps starts before that value is ready.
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
	return e.Op == dag.OpInput || e.Of != nil && refersToInput(e.Of) ||
		slices.ContainsFunc(e.Any, func(x dag.Expr) bool { return refersToInput(&x) }) ||
		slices.ContainsFunc(e.Fields, func(f dag.Field) bool { return refersToInput(&f.Of) })
}

// prefix reserves and returns a unique prefix for the steps of a nested workflow.
func (b *builder) prefix(at, asked, fallback string) string {
	if asked != "" && b.names[asked+"/"] {
		b.fail(at, "step name %s is taken", asked)
	}
	name := asked
	if name == "" {
		name = b.freeName(fallback, "/")
	}
	b.names[name+"/"] = true
	return name + "/"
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
	copied := dag.Expr{Op: e.Op, Value: e.Value, N: e.N, At: e.At}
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
