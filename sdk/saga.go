package sdk

import (
	"fmt"
	"runtime"
	"runtime/debug"

	"github.com/fanfold/fanfold/dag"
)

// Undo is the input of a compensation task. See [WithUndo].
type Undo[In, Out any] struct {
	// In is the input of the compensated task.
	In In `json:"in"`
	// Out is its result. It is nil unless the task has succeeded, as when it ran out of attempts,
	// lost its worker or was canceled. It may then have had its effect, or none at all.
	Out *Out `json:"out,omitempty"`
	// Key is the idempotency key ([Key]) that the task had. Compensate by it, not by In or Out: it
	// finds the effect whatever the outcome, and no other.
	Key string `json:"key"`
}

func (u *Undo[In, Out]) lacksResult() bool { return u.Out == nil }

// failIfResultWasRead is deferred by a compensation without [Undo.Out]. Retrying its panic for days
// would only hold up the compensations of the earlier steps.
func failIfResultWasRead(err *error) {
	v := recover()
	if _, ok := v.(runtime.Error); ok {
		*err = Permanent(fmt.Errorf("%w; Undo.Out is nil, because the task has not succeeded: compensate by Undo.Key",
			&PanicError{Value: v, Stack: debug.Stack()}))
	} else if v != nil {
		panic(v)
	}
}

// compensation is the compensation of a task, without its types.
type compensation struct {
	core    *taskCore
	options dag.Options
}

func (u *compensation) step() *dag.Undo {
	if u == nil {
		return nil
	}
	return &dag.Undo{Task: u.core.name, Types: u.core.types, Options: u.options}
}

// WithUndo returns a copy of the task do with a compensation, which makes a workflow a saga. Pair
// each task once, and use the pair in [Then], [Each] and durable.Call:
//
//	var Charge = sdk.WithUndo(
//		sdk.NewTask("charge", func(ctx context.Context, o Order) (string, error) {
//			return bank.Charge(ctx, sdk.Key(ctx), o.Total)
//		}, sdk.Timeout(time.Minute)),
//		sdk.NewTask("refund", func(ctx context.Context, u sdk.Undo[Order, string]) (bool, error) {
//			return true, bank.Void(ctx, u.Key)
//		}, sdk.Timeout(time.Minute)),
//	)
//
// Every task that has started is compensated, whatever its error, unless that is a [NoEffect]. So undo
// must find the effect by [Undo.Key], since there may be no result. It must succeed if nothing has
// happened under that key, and should void the key, so that a late request is rejected. Registering
// the pair with a worker registers both tasks.
//
// When the job fails, is canceled or times out, a compensation job runs undo for every step and map
// item that may have had an effect, in reverse order. That includes the steps of child jobs. The
// losing branches of a race ([FirstOf]) are compensated as soon as the race is decided.
//
// undo is retried under its own retry policy. If it fails for good, the compensation job enters the
// dead-letter queue; retrying that job resumes the compensation.
//
// A later retry of the saga runs the compensated steps and all steps after them again, with new
// idempotency keys.
func WithUndo[In, Out, X any](do *Task[In, Out], undo *Task[Undo[In, Out], X]) *Task[In, Out] {
	return &Task[In, Out]{def: do.def.withUndo(undo.def), fn: do.fn}
}

func (t *taskDef) withUndo(undo *taskDef) *taskDef {
	if undo.undo != nil {
		panic(fmt.Sprintf("sdk: %s: task %s is a compensation and cannot have one itself", caller(2), undo.core.name))
	}
	c := t.with(nil)
	c.undo = &compensation{core: undo.core, options: undo.options}
	c.resolve() // with has reported its errors
	return c
}

// UndoUncertain compensates a task that has started and not succeeded, because any of its errors may
// have been a lost response. That is the default for a task from [WithUndo].
//
// Where a job continues without the task ([ThenSettled], [EachSettled], [Tolerate], [Need]), either
// this or [KeepUncertain] can be right, so the task or its step must name one. With UndoUncertain, the
// task is then compensated while the job's later steps run.
func UndoUncertain() AnyOption { return uncertain(true) }

// KeepUncertain leaves the effect of a task that has failed, or that its job has continued without. It
// is for a quorum write, or an order that ships although its payment has timed out. It also applies to
// durable.StepWith and durable.Start. If the job fails, it lists such a task as not compensated.
func KeepUncertain() AnyOption { return uncertain(false) }

func uncertain(undo bool) AnyOption {
	return func(s *settings) {
		s.options.UndoUncertain = undo
		s.namesUncertain = true
	}
}

// undoesUncertain returns dag.Options.UndoUncertain for a task.
func (s *settings) undoesUncertain(paired bool) bool {
	return s.options.UndoUncertain || (paired && !s.namesUncertain)
}

// checkUncertain rejects a step for which that setting is ambiguous or has no meaning.
func (s *settings) checkUncertain(task string, paired bool) {
	o := &s.options
	continuesWithout := o.Settled || o.Tolerant() || o.Partial()
	switch {
	case paired && continuesWithout && !s.namesUncertain:
		s.fail("the job can continue without task %s, which may have had its effect: add sdk.UndoUncertain() to "+
			"compensate it then, or sdk.KeepUncertain() if the effect must stay, as in a quorum write", task)
	case !paired && s.namesUncertain && !o.UndoUncertain:
		s.fail("KeepUncertain applies only to a task from WithUndo")
	}
}
