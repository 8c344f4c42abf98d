package sdk

import "github.com/fanfold/fanfold/dag"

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
// A retry of the parent does not run a caught child again. Requires cluster version 5.
func ThenJobSettled[In, Out any](in Ref[In], w *Workflow[In, Out], opts ...JobStepOption) Ref[Settled[Out]] {
	return Ref[Settled[Out]]{at: addChild(in.at, caller(1), &w.def, dag.StepJob, applyJobStep(opts, true))}
}

// Detached lets a child job keep running when its parent fails or is canceled. The parent still
// waits for the child's result, but does not compensate it or pass on its retention.
func Detached() JobStepOnly {
	return func(s *settings) { s.options.Detached = true }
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
