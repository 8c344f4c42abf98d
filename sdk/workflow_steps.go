package sdk

import (
	"math"
	"reflect"
	"time"

	"github.com/fanfold/fanfold/dag"
)

// Then adds a sequential step (a chain): it runs a task or a nested workflow on one value. A nested
// workflow is inlined, with steps named "nested/step". To run it as a child job, use [ThenJob].
func Then[In, Out any](in Ref[In], u Unit[In, Out], opts ...StepOption) Ref[Out] {
	return Ref[Out]{at: u.definition().addTo(in.at, caller(1), opts)}
}

// ThenSettled is [Then] with error handling, like try/catch: a permanent failure of the task
// becomes a value instead of failing the job. The result has either Value or Error set. To branch
// on it, give [If] the result of [Failed], or [Switch] on its picked Error.Type.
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
			if partial := s.options.Partial(); partial && (s.options.Tolerant() || (s.options.Need > 0 && s.options.NeedMilli > 0)) {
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

// Failed is true if a settled step has an error. It runs no task.
//
//	charged := sdk.ThenSettled(order, Charge)
//	sdk.If(sdk.Failed(charged), order, Apologize, Ship)
func Failed[T any](s Ref[Settled[T]]) Ref[bool] { return Ref[bool]{at: hasError(s.at)} }

//go:noinline
func hasError(settled anchor) anchor {
	settled.expr = as(dag.Pick(settled.expr, "/error"), &dag.As{Kind: dag.KindPresent})
	return settled
}

// SettledError is the last error of a step or item that failed permanently.
type SettledError struct {
	Type    string `json:"type,omitempty"` // code of a declared error, or else Go type of the error
	Message string `json:"message,omitempty"`
	Stack   string `json:"stack,omitempty"`                       // of a panic
	Details any    `json:"details,omitempty" fanfold:"shapeless"` // fields of a declared error type, as decoded JSON
}

// Unwrap returns the error that is declared with the code in Type, for errors.Is and errors.As. See
// [DeclareError].
func (e *SettledError) Unwrap() []error {
	if e == nil {
		return nil
	}
	return recognize(e.Type, e.Details)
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
// results of leaf and merge. Both use leaf's options, overridden by opts. If either is declared
// [AtMostOnce], that applies to both.
func FoldTo[T, A any](in Ref[[]T], leaf *Task[[]T, A], merge *Task[[]A, A], opts ...FoldOption) Ref[A] {
	return Ref[A]{at: addFold(in.at, caller(1), leaf.def, merge.def, opts)}
}

//go:noinline
func addFold(in anchor, at string, leaf, merge *taskDef, opts []FoldOption) anchor {
	spec := stepSpec{kind: dag.StepFold, core: leaf.core, list: checkList(leaf.core.in), task: applyTask(leaf.opts)}
	var ofMerge settings
	if merge != nil {
		spec.merge = merge.core
		applyTask(merge.opts)(&ofMerge)
	}
	spec.step = func(s *settings) {
		s.options.AtMostOnce = s.options.AtMostOnce || ofMerge.options.AtMostOnce
		for _, o := range opts {
			o.foldOption(s)
		}
	}
	return addStep(in, at, spec)
}

// Finally runs a task at the end of the job, whether the job succeeds, fails or is canceled. Use it
// for cleanup: releasing a lock, deleting temporary files. [JobOutcome] tells the task how the job
// ended. Its result is discarded.
//
// As with a defer statement, the job must have got that far: the task does not run if its input, or
// a step named by [After], has no result. After a failure it runs at the end of the job's
// compensation job, and has another [Key] there. If it fails in a job that has otherwise succeeded,
// the job fails.
//
// A retry of the job runs the task again at its end. If it would keep steps that have succeeded, it
// needs [Answers], because the task may have released what those have set up. To have a retry create
// that again, give the step that creates it a compensation ([WithUndo]).
func Finally[In, Out any](in Ref[In], task *Task[In, Out], opts ...StepOption) {
	addFinally(in.at, caller(1), task.def, opts)
}

func addFinally(in anchor, at string, task *taskDef, opts []StepOption) {
	if result := task.addTo(in, at, opts); result.err == nil {
		result.b.steps[len(result.b.steps)-1].Finally = true
	}
}

// Again is continue-as-new: when all steps have finished and cond is true, the job restarts with
// next as its input. Use it for loops and long-lived entities. in must be the workflow's input.
//
//	next := sdk.Then(sdk.Zip(cart, sdk.AwaitSignal(cart, Changed)), Apply)
//	sdk.Again(cart, sdk.Pick(next, func(c *Cart) *bool { return &c.Open }), next)
//
// The job keeps its ID, its keys and its unconsumed signals. The results of the previous run's steps
// are deleted. The job's result is that of its last run, its timeout applies to each run, and tasks
// get a new idempotency [Key] in each.
//
// A finished run is final: if the job or its parent fails later, only the last run is compensated.
// [Finally] tasks run at the end of every run. The log and the attempts of recent runs are kept.
//
// A run that consumed a signal is followed by the next one immediately. Other runs start at least
// 100 ms apart.
func Again[In any](in Ref[In], cond Ref[bool], next Ref[In]) {
	addAgain(caller(1), in.at, cond.at, next.at)
}

func addAgain(at string, in, cond, next anchor) {
	b, err := in.live(at)
	if err != nil {
		return // the next use of the input Ref reports the error
	}
	for _, r := range []anchor{cond, next} {
		if owner, err := r.live(at); err != nil || owner != b {
			b.fail(at, "Again: a Ref belongs to another workflow")
			return
		}
	}
	switch {
	case in.expr.Op != dag.OpInput:
		b.fail(at, "Again: the first argument is not the workflow's input")
	case b.again != nil:
		b.fail(at, "Again is called twice: combine the conditions in a task")
	case len(b.when) > 0:
		b.fail(at, "Again cannot be used inside a branch")
	}
	b.again = &dag.Again{When: []dag.Condition{isTrue(cond)}, Input: next.expr}
}

// StepName sets the name under which a step appears in progress, errors and metrics. It must be
// unique in the workflow. The default is the task's name, with -2, -3 and so on for repeated uses.
// For a nested workflow it is the prefix of the steps' names.
func StepName(name string) StepOnly {
	return func(s *settings) {
		if !validName(name) {
			s.fail("StepName(%q): %s", name, nameRule)
			return
		}
		s.name = name
	}
}

// After adds dependencies: the step waits for the steps that produce refs, without using their
// values.
func After(refs ...Anchor) StepOnly {
	return func(s *settings) {
		for _, r := range refs {
			s.after = append(s.after, r.anchor())
		}
	}
}

// Delay is a durable timer: the step starts d after its dependencies have finished. The timer
// survives the failure of nodes and workers, is unaffected by clock changes, and occupies no
// worker. A retry of the job keeps the due time, unless an earlier step runs again and restarts the
// delay. The resolution is 1 ms.
func Delay(d time.Duration) StepOnly {
	return func(s *settings) {
		if d < 0 || lacksUnit(d) || milliseconds(d) > dag.MaxDurationMS {
			s.fail("Delay(%v) is neither 0 nor between 1ms and %v",
				d, time.Duration(dag.MaxDurationMS)*time.Millisecond)
			return
		}
		s.options.DelayMS = milliseconds(d)
	}
}

// DelayUntil is a durable timer for a date: the step starts at that wall-clock time, or when its
// dependencies have finished if that is later. The date comes from the job's input or a step's
// result. A past or zero date causes no delay.
func DelayUntil(at Ref[time.Time]) StepOnly {
	return func(s *settings) { s.until = &at.at }
}

// MaxParallel limits the concurrency of a step: the number of its tasks that are running or waiting
// for a retry. The default and maximum is 10,000.
func MaxParallel(n int) SpreadOnly {
	return func(s *settings) {
		if n < 1 || n > 10_000 {
			s.fail("MaxParallel(%d) is not between 1 and 10,000", n)
			return
		}
		s.options.MaxParallel = uint32(n)
	}
}

// Tolerate allows up to n items of an [Each] to fail permanently without failing the job. They are
// left out of the results. Default 0.
func Tolerate(n int) EachOnly {
	return func(s *settings) {
		if n < 0 {
			s.fail("Tolerate(%d) is negative", n)
			return
		}
		s.options.Tolerate = uint64(n)
	}
}

// RunAll disables fail-fast for an [Each]: all items run even if some fail permanently, and the job
// fails afterward. A retry of the job ([Client.Retry], `fanfold job retry` or `fanfold bulk retry`)
// runs only the failed items, so later steps get the complete list.
func RunAll() EachOnly {
	return func(s *settings) { s.options.RunAll = true }
}

// Need finishes an [Each] as soon as it has n results (a quorum). Running items are canceled and
// the rest never start. The result holds the available values in item order. Items may fail as long
// as n can still succeed. A list of fewer than n items needs all of them.
func Need(n int) EachOnly {
	return func(s *settings) {
		if n < 1 || n > math.MaxUint32 {
			s.fail("Need(%d) is not between 1 and %d", n, uint32(math.MaxUint32))
			return
		}
		s.options.Need = uint32(n)
	}
}

// NeedShare is [Need] for a fraction of the items, such as 0.95, with a resolution of 0.001.
func NeedShare(share float64) EachOnly {
	return func(s *settings) { s.options.NeedMilli = s.milli("NeedShare", share) }
}

// TolerateShare is [Tolerate] for a fraction of the items, such as 0.01, with a resolution of
// 0.001. The resulting count is rounded down. If Tolerate is also given, the larger count applies,
// which helps with short lists.
func TolerateShare(share float64) EachOnly {
	return func(s *settings) { s.options.TolerateMilli = s.milli("TolerateShare", share) }
}

func (s *settings) milli(option string, share float64) uint32 {
	milli := math.Round(share * 1000)
	if !(milli >= 1 && milli <= 1000) {
		s.fail("%s(%v) is not between 0.001 and 1", option, share)
		return 0
	}
	return uint32(milli)
}

// CopySlow enables speculative execution of stragglers. One of the last items of an [Each] gets a
// second attempt, on another worker if possible, when it has run for at least a second and more
// than twice as long as the other items. The first result counts, and the other attempt's context
// is canceled.
//
// Speculative attempts use only idle slots. The handler must tolerate two concurrent attempts of
// one item. An item that calls [Save] or [Once] has one attempt at a time.
func CopySlow() MapOption {
	return func(s *settings) { s.options.CopySlow = true }
}

// FanIn is the number of values that one task of a fold combines, from 2 to 1,000. Default 16.
func FanIn(k int) FoldOnly {
	return func(s *settings) {
		if k < 2 || k > 1000 {
			s.fail("FanIn(%d) is not between 2 and 1,000", k)
			return
		}
		s.options.FanIn = uint32(k)
	}
}
