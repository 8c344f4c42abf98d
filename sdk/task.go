package sdk

import (
	"context"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/fanfold/fanfold/dag"
)

// Func is a task's handler. It runs at least once: a worker can die after a side effect and before
// reporting it, so pass [Key] to external systems as an idempotency key. Errors are retried
// according to the task's [RetryPolicy], unless [Permanent], [RetryAfter] or [Snooze] says
// otherwise.
type Func[In, Out any] func(ctx context.Context, in In) (Out, error)

// Task is a named handler with typed input and output. It is immutable and safe for concurrent use.
// Declare each task once, usually as a package variable.
type Task[In, Out any] struct {
	core     *taskCore
	fn       Func[In, Out]
	opts     []TaskOption
	options  dag.Options    // of its step
	defaults []SubmitOption // of all jobs of this task
	undo     *compensation  // nil: nothing undoes it

	single sync.Once // guards graph and err, which the first Submit makes
	graph  []byte
	err    error
}

// taskCore is what the copies of a task share: its identity and its handler.
type taskCore struct {
	name  string
	types string // fingerprint of the input and result types
	// run decodes the input, calls the handler and encodes the result. It is nil if the task is
	// only declared.
	run func(ctx context.Context, input []byte) ([]byte, error)
	// bound is set by Bind. A worker prefers a bound handler to the task's own.
	bound bool
	chore *Chore // nil if there is none

	defaults string // the options of NewTask or Declare, as workers announce them
	queue    string // of the task that was declared or bound
	lossy    error  // why its types do not survive JSON; nil: they do
}

// NewTask declares a task (a background job, or an activity of a workflow) and its handler. The
// name is stored with every job and identifies the task across applications, so it must not change
// while jobs are unfinished. NewTask panics on an invalid name or option, and on types that JSON
// cannot represent. It logs a warning for types that JSON would damage, such as a struct without
// exported fields.
//
// Workers announce the options to the cluster, which applies them to every submission of the task
// that does not set them itself.
func NewTask[In, Out any](name string, fn Func[In, Out], opts ...TaskOption) *Task[In, Out] {
	if fn == nil {
		panic(fmt.Sprintf("sdk: %s: task %s has no function; use Declare for a task without one", caller(1), name))
	}
	return newTask(name, fn, opts, caller(1))
}

// Declare declares a task without a handler. Use it in an application that only submits the task,
// for a handler in another language, or with [Task.Bind]. It panics like [NewTask].
func Declare[In, Out any](name string, opts ...TaskOption) *Task[In, Out] {
	return newTask[In, Out](name, nil, opts, caller(1))
}

func newTask[In, Out any](name string, fn Func[In, Out], opts []TaskOption, at string) *Task[In, Out] {
	in, out := reflect.TypeFor[In](), reflect.TypeFor[Out]()
	var bad []string
	if !validName(name) {
		bad = append(bad, fmt.Sprintf("name %q: %s", name, nameRule))
	}
	for _, t := range []reflect.Type{in, out} {
		if strings.Contains(shapeOf(t), "invalid:") {
			bad = append(bad, fmt.Sprintf("type %v contains a channel, function or complex number, which JSON cannot represent", t))
		}
	}
	t := &Task[In, Out]{core: &taskCore{name: name, types: fingerprint(in, out)}, opts: opts}
	for _, err := range t.resolve() {
		bad = append(bad, err.Error())
	}
	if len(bad) > 0 {
		panic(fmt.Sprintf("sdk: %s: task %s: %s", at, name, strings.Join(bad, "; ")))
	}
	t.core.defaults, t.core.queue, t.core.lossy = t.announcement(), t.options.Queue, checkTypes("task", name, at, in, out)
	if fn != nil {
		t.fn, t.core.run = fn, runner(fn)
	}
	return t
}

// Bind pairs the task with a handler, for [Worker.Register]. The handler may be a closure over its
// dependencies. If the task already has a handler, fn replaces it on that worker.
func (t *Task[In, Out]) Bind(fn Func[In, Out]) Registrable {
	core := *t.core
	core.run, core.bound, core.queue = runner(fn), true, t.options.Queue
	return bound{&core}
}

// With returns a copy of the task with additional options, and the same name and handler.
func (t *Task[In, Out]) With(opts ...TaskOption) *Task[In, Out] {
	all := append(append([]TaskOption(nil), t.opts...), opts...)
	c := &Task[In, Out]{core: t.core, fn: t.fn, opts: all, undo: t.undo}
	if errs := c.resolve(); len(errs) > 0 {
		panic(fmt.Sprintf("sdk: %s: task %s: %v", caller(1), t.core.name, errs))
	}
	return c
}

// Name returns the task's name.
func (t *Task[In, Out]) Name() string { return t.core.name }

// Func returns the task's handler, or nil if it has none. Unit tests can call it without a cluster.
func (t *Task[In, Out]) Func() Func[In, Out] { return t.fn }

// Submit enqueues the task as a job with one step. See [Workflow.Submit] for the guarantees.
func (t *Task[In, Out]) Submit(ctx context.Context, c *Client, in In, opts ...SubmitOption) (*Job[Out], error) {
	graph, err := t.encodedGraph()
	if err != nil {
		return nil, err
	}
	return submit[In, Out](ctx, c, graph, in, append(t.submitDefaults(), opts...))
}

// Attach returns a handle to an existing job of this task, which another process may have
// submitted. It does not contact the cluster, so an unknown ID is reported by the first call.
func (t *Task[In, Out]) Attach(c *Client, id string) *Job[Out] { return &Job[Out]{id: id, client: c} }

// encodedGraph returns the graph of a job whose only step is this task.
func (t *Task[In, Out]) encodedGraph() ([]byte, error) {
	t.single.Do(func() {
		step := dag.Step{
			Name: t.core.name, Kind: dag.StepTask, Task: t.core.name, Types: t.core.types,
			Input: dag.Expr{Op: dag.OpInput}, Options: t.options, Undo: t.undo.step(),
		}
		out := dag.Expr{Op: dag.OpStep, Step: step.Name}
		_, t.graph, t.err = encodeGraph(&dag.Graph{Name: t.core.name, Steps: []dag.Step{step}, Output: out})
	})
	return t.graph, t.err
}

func (t *Task[In, Out]) submitDefaults() []SubmitOption { return t.defaults }

// defaultsOf converts job options to submit options. The result is clipped, so that concurrent
// submissions can append to it.
func defaultsOf(job []JobOption) (opts []SubmitOption) {
	for _, o := range job {
		opts = append(opts, o)
	}
	return slices.Clip(opts)
}

// resolve applies the task's options once, so that submissions do not have to.
func (t *Task[In, Out]) resolve() []error {
	var s settings
	for _, o := range t.opts {
		o.taskOption(&s)
	}
	t.options, t.defaults = s.options, s.jobDefaults()
	return s.errs
}

func (t *Task[In, Out]) unit(In) (out Out) { return out }
func (t *Task[In, Out]) cores() []*taskCore {
	if t.undo != nil {
		return []*taskCore{t.core, t.undo.core}
	}
	return []*taskCore{t.core}
}

func (t *Task[In, Out]) addTo(in anchor, at string, opts []StepOption) anchor {
	return addStep(in, at, stepSpec{kind: dag.StepTask, core: t.core, undo: t.undo, task: applyTask(t.opts), step: applyStep(opts)})
}

// Registrable is what a worker can run: a task, a bound task, or all tasks of a workflow.
type Registrable interface{ cores() []*taskCore }

type bound struct{ core *taskCore }

func (b bound) cores() []*taskCore { return []*taskCore{b.core} }

// runner wraps a handler with JSON decoding and encoding. Their errors are permanent.
func runner[In, Out any](fn Func[In, Out]) func(context.Context, []byte) ([]byte, error) {
	encode := encoder[Out]()
	gets, returns := hasExternal(reflect.TypeFor[In]()), hasExternal(reflect.TypeFor[Out]())
	return func(ctx context.Context, input []byte) (result []byte, err error) {
		var in In
		if err := decode(input, &in); err != nil {
			return nil, Permanent(taskDecodeError(ctx, "input", input, reflect.TypeFor[In](), err))
		}
		if gets {
			keepExternals(ctx, ClientOf(ctx), Log(ctx), Info(ctx).Job, in)
		}
		out, err := fn(ctx, in)
		if err != nil {
			return nil, err
		}
		result, err = encode(out)
		if err != nil {
			return nil, Permanent(&CodecError{What: "result", Type: reflect.TypeFor[Out]().String(), Err: err})
		}
		if returns {
			keepExternals(ctx, ClientOf(ctx), Log(ctx), Info(ctx).Job, out)
		}
		return result, nil
	}
}

// PanicError is a panic recovered from a handler. It is retried like any other error.
type PanicError struct {
	Value any
	Stack []byte
}

func (e *PanicError) Error() string { return "panic: " + sprint(e.Value) }

func encoder[T any]() func(T) ([]byte, error) {
	t := reflect.TypeFor[T]()
	if t.Kind() != reflect.Slice || isBytes(t) || implements(t, jsonMarshaler) || implements(t, textMarshaler) {
		return func(v T) ([]byte, error) { return json.Marshal(v) }
	}
	return func(v T) ([]byte, error) {
		if reflect.ValueOf(&v).Elem().IsNil() {
			return []byte("[]"), nil
		}
		return json.Marshal(v)
	}
}

func encodeAny(v any) ([]byte, error) {
	if t := reflect.ValueOf(v); t.Kind() == reflect.Slice && t.IsNil() && !isBytes(t.Type()) &&
		!implements(t.Type(), jsonMarshaler) && !implements(t.Type(), textMarshaler) {
		return []byte("[]"), nil
	}
	return json.Marshal(v)
}

func decode(data []byte, into any) error {
	if len(data) == 0 {
		data = []byte("null")
	}
	return unmarshal(data, into)
}
