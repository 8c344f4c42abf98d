package sdk

import (
	"errors"
	"reflect"

	"github.com/fanfold/fanfold/dag"
)

// Then adds a sequential step (a chain): it runs a task or a nested workflow on one value. A nested
// workflow is inlined, with steps named "nested/step". To run it as a child job, use [ThenJob].
func Then[In, Out any](in Ref[In], u Unit[In, Out], opts ...StepOption) Ref[Out] {
	return Ref[Out]{at: u.definition().addTo(in.at, caller(1), opts)}
}

// ThenSettled is [Then] with error handling, like try/catch: a permanent failure of the task
// becomes a value instead of failing the job. The result has either Value or Error set, and [If]
// can branch on it.
func ThenSettled[In, Out any](in Ref[In], task *Task[In, Out], opts ...StepOption) Ref[Settled[Out]] {
	return Ref[Settled[Out]]{at: addSettled(in.at, caller(1), task.def, opts)}
}

//go:noinline
func addSettled(in anchor, at string, task *taskDef, opts []StepOption) anchor {
	settled := StepOnly(func(s *settings) { s.options.Settled = true })
	return task.addTo(in, at, append([]StepOption{settled}, opts...))
}

// Each is a fan-out (parallel map): it runs a task on every item of a list and returns the results
// in item order. The list's length may be known only at run time, and starting a million items
// costs one log entry.
//
// An item that fails permanently fails the job immediately. [RunAll] lets the other items finish
// first, [Tolerate] leaves failed items out, and [Need] finishes as soon as there are enough
// results. To run a workflow per item, use [EachJob].
func Each[In, Out any](in Ref[[]In], task *Task[In, Out], opts ...EachOption) Ref[[]Out] {
	return Ref[[]Out]{at: addEach(in.at, caller(1), task.def, opts, false)}
}

// EachSettled is [Each] with error handling: items that fail permanently do not fail the job. Every
// element of the result has either Value or Error set.
func EachSettled[In, Out any](in Ref[[]In], task *Task[In, Out], opts ...EachOption) Ref[[]Settled[Out]] {
	return Ref[[]Settled[Out]]{at: addEach(in.at, caller(1), task.def, opts, true)}
}

//go:noinline
func addEach(in anchor, at string, task *taskDef, opts []EachOption, settled bool) anchor {
	return addStep(in, at, stepSpec{
		kind: dag.StepMap, core: task.core, undo: task.undo, list: checkList(reflect.SliceOf(task.core.in)), task: applyTask(task.opts),
		step: func(s *settings) {
			for _, o := range opts {
				o.eachOption(s)
			}
			s.options.Settled = settled
			if settled && s.options.Tolerant() {
				s.fail("EachSettled does not accept Tolerate: it already returns every failed item as a value")
			}
			if partial := s.options.Partial(); partial && (s.options.Tolerant() || s.options.Need > 0 && s.options.NeedMilli > 0) {
				s.fail("Need, NeedShare and Tolerate all set how many items may be missing: use only one of them")
			}
			if s.options.RunAll && (settled || s.options.Tolerant()) {
				s.fail("RunAll applies only to an Each that tolerates no failures: otherwise all items run anyway")
			}
		},
	})
}

// Settled is the value or the error of a step or item whose failure is caught.
type Settled[T any] struct {
	Value T             `json:"value,omitzero"`
	Error *SettledError `json:"error,omitempty"`
}

// Get returns the value, or the error if the step or item failed.
func (s Settled[T]) Get() (T, error) {
	if s.Error != nil {
		return s.Value, s.Error
	}
	return s.Value, nil
}

// SettledError is the last error of a step or item that failed permanently.
type SettledError struct {
	Type    string `json:"type,omitempty"` // Go type of the error
	Message string `json:"message,omitempty"`
	Stack   string `json:"stack,omitempty"` // of a panic
}

func (e *SettledError) Error() string {
	if e.Message == "" {
		return e.Type
	}
	return e.Message
}

// Fold is a parallel reduce (fan-in): it reduces a list to one value with a tree of tasks, each of
// which combines up to [FanIn] values in order. A fold directly after an [Each] runs while the map
// is still running.
//
// The handler must be associative. It is called with an empty list if the input is empty, and once
// if the input has one item.
func Fold[T any](in Ref[[]T], task *Task[[]T, T], opts ...FoldOption) Ref[T] {
	return Ref[T]{at: addFold(in.at, caller(1), task.def, nil, opts)}
}

// FoldTo is [Fold] into another type. leaf combines items of the list, and merge combines the
// results of leaf and merge. Both use leaf's options, overridden by opts.
func FoldTo[T, A any](in Ref[[]T], leaf *Task[[]T, A], merge *Task[[]A, A], opts ...FoldOption) Ref[A] {
	return Ref[A]{at: addFold(in.at, caller(1), leaf.def, merge.def.core, opts)}
}

//go:noinline
func addFold(in anchor, at string, leaf *taskDef, merge *taskCore, opts []FoldOption) anchor {
	return addStep(in, at, stepSpec{
		kind: dag.StepFold, core: leaf.core, merge: merge, list: checkList(leaf.core.in), task: applyTask(leaf.opts),
		step: func(s *settings) {
			for _, o := range opts {
				o.foldOption(s)
			}
		},
	})
}

// Chunk splits a list into lists of n items; the last may be shorter. It runs no task and copies no
// data.
func Chunk[T any](in Ref[[]T], n int) Ref[[][]T] {
	return Ref[[][]T]{at: chunk(in.at, caller(1), (*[]T)(nil), n)}
}

func chunk(in anchor, at string, list any, n int) anchor {
	if b, err := in.live(at); err == nil && (n < 1 || n > 1<<20) {
		b.fail(at, "Chunk: %d items is not between 1 and 1,048,576", n)
		return b.failed()
	}
	return listExpr(in, at, checkList(pointee(list)), dag.Expr{Op: dag.OpChunk, N: uint32(n)})
}

// Flatten concatenates a list of lists. It runs no task and copies no data.
func Flatten[T any](in Ref[[][]T]) Ref[[]T] {
	return Ref[[]T]{at: flatten(in.at, caller(1), (*[][]T)(nil))}
}

func flatten(in anchor, at string, lists any) anchor {
	t := pointee(lists)
	return listExpr(in, at, errors.Join(checkList(t), checkList(t.Elem())), dag.Expr{Op: dag.OpFlatten})
}

func listExpr(in anchor, at string, check error, e dag.Expr) anchor {
	b, err := in.live(at)
	if err != nil {
		return anchor{b: in.b, err: err}
	}
	if check != nil {
		b.failAll(at, []error{check})
		return b.failed()
	}
	e.Of = &in.expr
	return anchor{b: b, expr: e}
}
