package sdk

import (
	"fmt"

	"github.com/fanfold/fanfold/dag"
)

// Undo is the input of a compensation task. See [WithUndo].
type Undo[In, Out any] struct {
	// In is the input of the compensated task.
	In In `json:"in"`
	// Out is its result. It is nil if the outcome is unknown, because the task was canceled, timed
	// out or lost its worker.
	Out *Out `json:"out,omitempty"`
	// Key is the idempotency key ([Key]) that the task had. Use it to look up an unknown outcome.
	Key string `json:"key"`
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

// WithUndo returns a copy of the task do with a compensation, which makes a workflow a saga.
//
// When the job fails, is canceled or times out, a compensation job runs undo for every step and map
// item that succeeded or has an unknown outcome, in reverse order. That includes the steps of child
// jobs. The losing branches of a race ([FirstOf]) are compensated as soon as the race is decided.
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
	return c
}
