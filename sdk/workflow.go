package sdk

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/sdk/internal/jsontype"
)

// Unit is a *Task or a *Workflow: anything that Then can run as a step. It cannot be implemented
// outside this package.
type Unit[In, Out any] interface {
	Registrable
	// Name is the unit's name.
	Name() string
	unit(In) Out
}

// definition is a task or workflow without its type parameters.
//
// The compiler generates every method of a generic type again for each instantiation, in every
// package that uses it. To keep applications' builds fast, the generic types and functions of this
// package only convert their arguments and call non-generic code. That code is marked go:noinline
// where it would otherwise be copied into them.
type definition interface {
	inputType() reflect.Type
	// cores lists the tasks that it may run.
	cores() []*taskCore
	// eachQueue calls f with the queue in which it runs each of its tasks.
	eachQueue(f func(task, queue string))
	// addTo adds it to a workflow, with the input in, and returns its result.
	addTo(in anchor, at string, opts []StepOption) anchor
	// encodedGraph returns the graph of its jobs.
	encodedGraph() ([]byte, error)
	// submitDefaults returns the options of its jobs. The caller may append to them.
	submitDefaults() []SubmitOption
}

// pointee returns the type T of a (*T)(nil). Generic code passes types in that form, because
// reflect.TypeFor would be instantiated for each.
func pointee(pointer any) reflect.Type { return reflect.TypeOf(pointer).Elem() }

// Workflow is a typed, directed acyclic graph (DAG) of steps. It is immutable and safe for
// concurrent use. A job keeps the graph that it was submitted with, even if a later version of the
// application defines the workflow differently.
type Workflow[In, Out any] struct {
	def workflowDef
}

// workflowDef is the definition of a Workflow.
type workflowDef struct {
	in       reflect.Type
	name     string
	graph    *dag.Graph
	encoded  []byte
	tasks    []*taskCore
	defaults []SubmitOption // for every job of the workflow
	unset    []string       // see settings
}

// NewWorkflow defines a workflow. It calls build once, immediately; build must only connect steps.
//
//	var Welcome = sdk.NewWorkflow("welcome", func(user sdk.Ref[User]) sdk.Ref[string] {
//		return sdk.Then(sdk.Then(user, CreateAccount), SendMail)
//	})
//
// Options are defaults for all steps. Queue also applies to compensation tasks and child
// workflows that name no queue. NewWorkflow panics if the graph is invalid, listing every error
// with its source line. Check returns the errors instead.
func NewWorkflow[In, Out any](name string, build func(in Ref[In]) Ref[Out], opts ...WorkflowOption) *Workflow[In, Out] {
	w := new(Workflow[In, Out])
	b := newBuilder(name, opts, caller(1))
	w.def.mustDefine(b, (*In)(nil), build(Ref[In]{at: b.input()}).at)
	return w
}

// Check validates a workflow as NewWorkflow does, but returns the joined errors and does not panic.
func Check[In, Out any](name string, build func(in Ref[In]) Ref[Out], opts ...WorkflowOption) error {
	b := newBuilder(name, opts, caller(1))
	return new(workflowDef).define(b, (*In)(nil), build(Ref[In]{at: b.input()}).at)
}

// define sets w to the workflow that b has built, whose result is out. For in, see pointee.
func (w *workflowDef) define(b *builder, in any, out anchor) error {
	graph, encoded, err := b.finish(out)
	if err != nil {
		return fmt.Errorf("sdk: workflow %s:\n%w", b.name, err)
	}
	*w = workflowDef{
		in: pointee(in), name: b.name, graph: graph, encoded: encoded, tasks: b.tasks,
		defaults: b.defaults.jobDefaults(), unset: b.defaults.unset,
	}
	return nil
}

//go:noinline
func (w *workflowDef) mustDefine(b *builder, in any, out anchor) {
	if err := w.define(b, in, out); err != nil {
		panic(err.Error())
	}
}

// Name returns the name of the workflow.
func (w *Workflow[In, Out]) Name() string { return w.def.name }

// Graph returns the workflow's graph as JSON, in the form that the cluster stores. Use it with
// [Client.SubmitRaw], which also adapts it to a cluster below version 6.
func (w *Workflow[In, Out]) Graph() []byte { return w.def.copyGraph() }

//go:noinline
func (w *workflowDef) copyGraph() []byte { return append([]byte(nil), w.encoded...) }

// Submit starts a job. Pass a [JobKey], such as the order's number: after an error the job may exist
// nevertheless, and only with a key is it safe to repeat the call.
//
//	job, err := Fulfill.Submit(ctx, client, order, sdk.JobKey("fulfill/"+order.ID))
//
// When Submit returns nil, a majority of the cluster has stored the job, which then survives node and
// worker failures. It generates the job ID first and uses it for all its retries, so one call creates
// at most one job. An error that matches ErrOutcomeUnknown means that the deadline passed before the
// answer arrived. If ctx has no deadline, Submit gives up after 30 s. Concurrent calls are batched
// into one request.
func (w *Workflow[In, Out]) Submit(ctx context.Context, c *Client, in In, opts ...SubmitOption) (*Job[Out], error) {
	j, err := submit(ctx, c, &w.def, in, opts)
	return (*Job[Out])(j), err
}

// Attach returns a handle for an existing job, which another application may have submitted. It
// makes no request: an unknown ID is reported by the first call on the handle.
func (w *Workflow[In, Out]) Attach(c *Client, id string) *Job[Out] {
	return &Job[Out]{id: id, client: c}
}

func (w *Workflow[In, Out]) unit(In) (out Out)      { return out }
func (w *Workflow[In, Out]) definition() definition { return &w.def }

func (w *workflowDef) inputType() reflect.Type { return w.in }

func (w *workflowDef) submitDefaults() []SubmitOption { return w.defaults }

func (w *workflowDef) encodedGraph() ([]byte, error) { return w.encoded, nil }

func (w *workflowDef) cores() []*taskCore { return w.tasks }

func (w *workflowDef) addTo(in anchor, at string, opts []StepOption) anchor {
	if in.b != nil && !in.b.done {
		in.b.defaults.unset = append(in.b.defaults.unset, w.unset...)
	}
	return inline(in, at, w.graph, w.tasks, applyStep(opts))
}

// Ref is a placeholder for a value that a job will have: its input or the result of a step. It is
// valid only while its workflow is being built.
type Ref[T any] struct {
	_  [0]func(T) // prevents conversion between Refs of different types
	at anchor
}

// Anchor is a Ref of any type, for options that use only its position in the graph.
type Anchor interface{ anchor() anchor }

func (r Ref[T]) anchor() anchor { return r.at }

// anchor is an untyped Ref. An invalid one carries its error until a builder function, or the end
// of the build, can report it.
type anchor struct {
	b    *builder
	expr dag.Expr
	err  error

	respelled bool // see fieldpath.Field
}

// errRespelled rejects a comparison that would never match.
var errRespelled = errors.New("the struct writes this time in its own layout, which the cluster cannot compare: return it from a task")

// live returns the builder that a step on this value belongs to, or why the value is invalid.
func (a anchor) live(at string) (*builder, error) {
	switch {
	case a.err != nil:
		return nil, a.err
	case a.b == nil:
		return nil, fmt.Errorf("%s: the Ref is a zero value: it belongs to no workflow", at)
	case a.b.done:
		return nil, fmt.Errorf("%s: the Ref belongs to workflow %s, which is finished; pass values between workflows by Then", at, a.b.name)
	}
	return a.b, nil
}

// checkList returns an error if values of a type are not encoded as JSON arrays.
func checkList(t reflect.Type) error {
	switch {
	case jsontype.IsBytes(t):
		return errors.New("a []byte is one JSON string and not a list; use a slice of another type")
	case jsontype.EncodesItself(t):
		return fmt.Errorf("%v encodes itself, so it cannot be iterated as a list", t)
	}
	return nil
}

func (w *workflowDef) eachQueue(f func(task, queue string)) { eachQueueOf(w.graph, f) }

func eachQueueOf(g *dag.Graph, f func(task, queue string)) {
	for i := range g.Steps {
		s := &g.Steps[i]
		if !s.Waits() {
			f(s.Task, s.Options.Queue)
			f(cmp.Or(s.Merge, s.Task), s.Options.Queue)
		}
		if s.Undo != nil {
			f(s.Undo.Task, s.Undo.Options.Queue)
		}
		if s.Graph != nil {
			if child, err := dag.Decode(s.Graph); err == nil {
				eachQueueOf(child, f)
			}
		}
	}
}
