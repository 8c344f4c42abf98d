package sdk

import (
	"context"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/sdk/internal/jsontype"
	"github.com/fanfold/fanfold/sdk/internal/stopsignal"
)

// Func is a task's handler. It runs at least once: a worker can die after a side effect and before
// reporting it, so pass [Key] to external systems as an idempotency key. Errors are retried
// according to the task's [RetryPolicy], unless [Permanent], [RetryAfter] or [Snooze] says
// otherwise.
//
// A timeout, a shutdown or a lost lease stops a handler by canceling its context. A result that it
// returns after that is discarded, unless it has never looked at that context.
type Func[In, Out any] func(ctx context.Context, in In) (Out, error)

// Task is a named handler with typed input and output. It is immutable and safe for concurrent use.
// Declare each task once, usually as a package variable.
type Task[In, Out any] struct {
	def *taskDef
	fn  Func[In, Out]
}

// taskDef is the definition of a Task.
type taskDef struct {
	core     *taskCore
	opts     []TaskOption
	options  dag.Options    // of its step
	defaults []SubmitOption // of all jobs of this task
	undo     *compensation  // nil if it has none

	single sync.Once // guards graph and err, which the first Submit sets
	graph  []byte
	err    error
}

// taskCore is what the copies of a task share: its identity and its handler.
type taskCore struct {
	name    string
	at      string // file:line of the declaration, or of the call of Bind
	serial  uint64 // see serials
	in, out reflect.Type
	types   string // fingerprint of the input and result types
	// run decodes the input, calls the handler and encodes the result. It is nil if the task is
	// only declared.
	run Handler
	// bound is set by Bind. A worker prefers a bound handler to the task's own.
	bound bool
	// function is set for a durable function; see functionHandler.
	function bool
	strict   bool   // that function holds its job when it does not fit
	chore    *Chore // nil if there is none

	defaults string // the options of NewTask or Declare, as workers announce them
	queue    string // of the task that was declared or bound
}

// NewTask declares a task (a background job, or an activity of a workflow) and its handler. Give
// it a [Timeout] if it calls another system: by default, an attempt that hangs is never retried.
//
// The name is stored with every job and identifies the task across applications, so it must not
// change while jobs are unfinished. NewTask panics on an invalid name or option, and on types that
// JSON cannot represent. A value that JSON would damage, such as one with data in an unexported
// field, is an error of its submission or of the task that returns it. Tag such a field json:"-" to
// say that it is not meant to be kept.
//
// Workers announce the options to the cluster, which applies them to every submission of the task
// that does not set them itself.
func NewTask[In, Out any](name string, fn Func[In, Out], opts ...TaskOption) *Task[In, Out] {
	return &Task[In, Out]{def: newTask(name, (*In)(nil), (*Out)(nil), invokerOf(fn), opts), fn: fn}
}

// Declare declares a task without a handler. Use it in an application that only submits the task,
// for a handler in another language, or with [Task.Bind]. It panics like [NewTask].
func Declare[In, Out any](name string, opts ...TaskOption) *Task[In, Out] {
	return &Task[In, Out]{def: declareTask(name, (*In)(nil), (*Out)(nil), opts, caller(1))}
}

// newTask implements NewTask. For in and out, see pointee.
func newTask(name string, in, out any, invoke invoker, opts []TaskOption) *taskDef {
	at := caller(2)
	if invoke == nil {
		panic(fmt.Sprintf("sdk: %s: task %s has no function; use Declare for a task without one", at, name))
	}
	t := declareTask(name, in, out, opts, at)
	t.core.run = t.core.runner(invoke)
	return t
}

func declareTask(name string, in, out any, opts []TaskOption, at string) *taskDef {
	core := &taskCore{name: name, at: at, serial: serials.Add(1), in: pointee(in), out: pointee(out)}
	var bad []string
	if !validName(name) {
		bad = append(bad, fmt.Sprintf("name %q: %s", name, nameRule))
	}
	for _, t := range []reflect.Type{core.in, core.out} {
		if strings.Contains(jsontype.Shape(t), "invalid:") {
			bad = append(bad, fmt.Sprintf("type %v contains a channel, function or complex number, which JSON cannot represent", t))
		}
	}
	t := &taskDef{core: core, opts: opts}
	for _, err := range t.resolve() {
		bad = append(bad, err.Error())
	}
	if len(bad) > 0 {
		panic(fmt.Sprintf("sdk: %s: task %s: %s", at, name, strings.Join(bad, "; ")))
	}
	core.types = jsontype.Fingerprint(core.in, core.out)
	core.defaults = t.announcement()
	core.queue = t.options.Queue
	return t
}

// Bind pairs the task with a handler, for [Worker.Register]. The handler may be a closure over its
// dependencies. If the task already has a handler, fn replaces it on that worker.
func (t *Task[In, Out]) Bind(fn Func[In, Out]) Registrable {
	return t.def.bind(invokerOf(fn))
}

//go:noinline
func (t *taskDef) bind(invoke invoker) Registrable {
	core := *t.core
	core.run = core.runner(invoke)
	if core.function {
		core.run = functionHandler(core.run)
	}
	core.bound, core.at = true, caller(2)
	core.queue = t.options.Queue
	return handlerOf(&core)
}

// handlerOf returns a Registrable for one task's handler, without its compensation.
func handlerOf(core *taskCore) Registrable {
	return &taskDef{core: core, options: dag.Options{Queue: core.queue}}
}

// With returns a copy of the task with additional options, and the same name and handler.
func (t *Task[In, Out]) With(opts ...TaskOption) *Task[In, Out] {
	return &Task[In, Out]{def: t.def.with(opts), fn: t.fn}
}

// with returns a copy with additional options.
func (t *taskDef) with(opts []TaskOption) *taskDef {
	c := &taskDef{core: t.core, opts: slices.Concat(t.opts, opts), undo: t.undo}
	if errs := c.resolve(); len(errs) > 0 {
		panic(fmt.Sprintf("sdk: %s: task %s: %v", caller(2), t.core.name, errs))
	}
	return c
}

// Name returns the task's name.
func (t *Task[In, Out]) Name() string { return t.def.core.name }

// Func returns the task's handler, or nil if it has none. Unit tests can call it without a cluster.
func (t *Task[In, Out]) Func() Func[In, Out] { return t.fn }

// Submit enqueues the task as a job with one step. Pass a [JobKey], so that repeating the call after
// an error creates no second job. See [Workflow.Submit] for the guarantees.
func (t *Task[In, Out]) Submit(ctx context.Context, c *Client, in In, opts ...SubmitOption) (*Job[Out], error) {
	j, err := submit(ctx, c, t.def, in, opts)
	return (*Job[Out])(j), err
}

// Attach returns a handle to an existing job of this task, which another process may have
// submitted. It does not contact the cluster, so an unknown ID is reported by the first call.
func (t *Task[In, Out]) Attach(c *Client, id string) *Job[Out] { return &Job[Out]{id: id, client: c} }

func (t *Task[In, Out]) unit(In) (out Out)      { return out }
func (t *Task[In, Out]) definition() definition { return t.def }

func (t *taskDef) definition() definition  { return t }
func (t *taskDef) inputType() reflect.Type { return t.core.in }

// encodedGraph returns the graph of a job whose only step is this task.
func (t *taskDef) encodedGraph() ([]byte, error) {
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

func (t *taskDef) submitDefaults() []SubmitOption { return t.defaults }

// defaultsOf converts job options to submit options. The result is clipped, so that concurrent
// submissions can append to it.
func defaultsOf(job []JobOption) (opts []SubmitOption) {
	for _, o := range job {
		opts = append(opts, o)
	}
	return slices.Clip(opts)
}

// resolve applies the task's options once, so that submissions do not have to.
func (t *taskDef) resolve() []error {
	var s settings
	for _, o := range t.opts {
		o.taskOption(&s)
	}
	s.resolvePartition(t.core.in)
	t.options, t.defaults = s.options, s.jobDefaults()
	t.options.Durable = t.core.function
	t.options.UndoUncertain = s.undoesUncertain(t.undo != nil)
	return s.errs
}

func (t *taskDef) cores() []*taskCore {
	if t.undo != nil {
		return []*taskCore{t.core, t.undo.core}
	}
	return []*taskCore{t.core}
}

func (t *taskDef) addTo(in anchor, at string, opts []StepOption) anchor {
	return addStep(in, at, stepSpec{kind: dag.StepTask, core: t.core, undo: t.undo, task: applyTask(t.opts), step: applyStep(opts)})
}

// Registrable is what a worker can run: a task, a bound task, or all tasks of a workflow.
type Registrable interface{ definition() definition }

// invoker is a Func without its types. It decodes input with decode, and calls the handler.
type invoker func(ctx context.Context, input []byte, decode inputDecoder) (out any, err error)

type inputDecoder func(ctx context.Context, input []byte, into any) error

// invokerOf returns nil if fn is nil.
//
//go:noinline
func invokerOf[In, Out any](fn Func[In, Out]) invoker {
	if fn == nil {
		return nil
	}
	return func(ctx context.Context, input []byte, decode inputDecoder) (_ any, err error) {
		var in In
		if err := decode(ctx, input, &in); err != nil {
			return nil, err
		}
		if u, ok := any(&in).(interface{ lacksResult() bool }); ok && u.lacksResult() {
			defer failIfResultWasRead(&err)
		}
		out, err := fn(ctx, in)
		if err != nil {
			return nil, err
		}
		return out, nil
	}
}

// runner wraps a handler with JSON decoding and encoding. Their errors are permanent.
func (c *taskCore) runner(invoke invoker) Handler {
	externalIn, externalOut := hasExternal(c.in), hasExternal(c.out)
	plans := c.out.Kind() == reflect.Struct && c.out.Implements(reflect.TypeFor[planner]())
	decodeInput := func(ctx context.Context, input []byte, into any) error {
		if err := decode(input, into); err != nil {
			return NoEffect(taskDecodeError(ctx, "input", input, c.in, err))
		}
		if err := c.checkRename(ctx, input); err != nil {
			return err
		}
		if externalIn {
			keepExternals(ctx, ClientOf(ctx), Log(ctx), Info(ctx).Job, reflect.ValueOf(into).Elem().Interface())
		}
		return nil
	}
	return func(ctx context.Context, input []byte) ([]byte, error) {
		serial := serials.Load()
		out, err := stopsignal.Run(ctx, func(ctx context.Context) (any, error) {
			return invoke(ctx, input, decodeInput)
		})
		if err != nil {
			return nil, err
		}
		if plans {
			checkPlan(ctx, out.(planner), serial)
		}
		result, err := jsontype.Marshal(c.out, out)
		if err != nil {
			return nil, Permanent(&CodecError{What: "result", Type: c.out.String(), Err: err})
		}
		if externalOut {
			keepExternals(ctx, ClientOf(ctx), Log(ctx), Info(ctx).Job, out)
		}
		return result, nil
	}
}

// announcement returns the task's options in the form in which its workers announce them.
func (t *taskDef) announcement() string {
	var job submitSettings
	for _, o := range t.defaults {
		o.submitOption(&job)
	}
	o := t.options
	o.JobTimeoutMS = job.job.GetOptions().GetTimeoutMs()
	return string(dag.EncodeDefaults(o))
}

func (t *taskDef) eachQueue(f func(task, queue string)) {
	f(t.core.name, t.options.Queue)
	if u := t.undo.step(); u != nil {
		f(u.Task, u.Options.Queue)
	}
}

// announced returns what a Hello says about the task's options.
func (c *taskCore) announced() string {
	if len(c.defaults) > dag.MaxDefaults {
		return ""
	}
	return c.defaults
}
