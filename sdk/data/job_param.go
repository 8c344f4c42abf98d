package data

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data/internal/fieldloss"
	"github.com/fanfold/fanfold/sdk/data/internal/format"
	"github.com/fanfold/fanfold/sdk/internal/jsontype"
)

// Param is a parameter of mappers and reducers, also known as a side input or broadcast variable.
// A job is given a P with its [Source], and its functions get a T. The value is part of the cache
// key of [Reduction.Reuse]. A Param is immutable and safe for concurrent use.
type Param[P, T any] struct{ param }

type param struct {
	name string
	// prepare returns a *T.
	prepare func(ctx context.Context, doc []byte) (any, error)
}

// NewParam declares a parameter, whose value travels as JSON.
func NewParam[T any](name string) *Param[T, T] {
	return PreparedParam(name, func(_ context.Context, v T) (T, error) { return v, nil })
}

// PreparedParam declares a parameter that each task prepares once, when it first needs it. prepare
// may compile a pattern or read a file. It must be deterministic. For a table, see [SharedLookup].
func PreparedParam[P, T any](name string, prepare func(ctx context.Context, value P) (T, error)) *Param[P, T] {
	if name == "" || prepare == nil {
		panic("data: a parameter needs a name and a function")
	}
	return &Param[P, T]{param{name, func(ctx context.Context, doc []byte) (any, error) {
		var value P
		if err := jsontype.Unmarshal(doc, &value); err != nil {
			return nil, sdk.Permanent(err)
		}
		if err := new(format.Decoder).Lacks(doc, reflect.TypeFor[P]()); err != nil {
			return nil, sdk.Permanent(err)
		}
		prepared, err := prepare(ctx, value)
		return &prepared, err
	}}}
}

// Is returns a value of the parameter, for [Source.Given].
func (p *Param[P, T]) Is(value P) Argument { return newArgument(p.name, []P{value}) }

// Get returns the prepared value, which the task's records share: do not modify it. ctx must be that
// of a mapper or reducer. If the job was not given the parameter, the error is permanent. Any error
// fails the task, even if the caller ignores it.
func (p *Param[P, T]) Get(ctx context.Context) (value T, _ error) {
	prepared, err := p.get(ctx)
	if err != nil {
		return value, err
	}
	return *prepared.(*T), nil
}

// Argument is the value of a [Param], as stored with the job.
type Argument struct {
	Name  string `json:"name"`
	Value Items  `json:"value"` // one item
	// Tables are those in the value, without their later parts. They are kept as long as the job.
	Tables []Stored `json:"tables,omitempty"`
}

//go:noinline
func newArgument(name string, items any) Argument {
	a := Argument{Name: name, Value: Items{of: items}}
	jsontype.Visit(items, func(t Stored) {
		t.Parts = t.Parts[:min(1, len(t.Parts))]
		t.Counters.Noticed = nil // see withoutNotices
		a.Tables = append(a.Tables, t)
	})
	return a
}

// Given returns a copy of the source with values of parameters, which replace earlier ones. They
// are for the whole job, which fails if its sources have different values for one name.
func (s Source[In]) Given(arguments ...Argument) Source[In] {
	s.Params = withArguments(s.Params, arguments)
	return s
}

//go:noinline
func withArguments(all, more []Argument) []Argument {
	return append(slices.DeleteFunc(slices.Clone(all), func(old Argument) bool {
		return slices.ContainsFunc(more, func(a Argument) bool { return a.Name == old.Name })
	}), more...)
}

// paramValues holds a job's arguments by name.
type paramValues map[string]json.RawMessage

func valuesOf(arguments []Argument) (paramValues, error) {
	values := paramValues{}
	for _, a := range arguments {
		if old := values[a.Name]; len(a.Value.doc) != 1 || (old != nil && !bytes.Equal(old, a.Value.doc[0])) {
			return nil, sdk.Permanent(fmt.Errorf("the parameter %.100q must have exactly one value in all the sources of a job", a.Name))
		}
		values[a.Name] = a.Value.doc[0]
	}
	return values, nil
}

// taskParams holds the parameters that a task has prepared.
type taskParams struct {
	ctx      context.Context
	values   func() (paramValues, error)
	prepared sync.Map // *param to func() (any, error)
	// first saves most records a lookup in prepared.
	first atomic.Pointer[preparedParam]
	// failed is the first error of Get.
	failed atomic.Pointer[error]
}

type preparedParam struct {
	of    *param
	value any
}

type paramsKey struct{}

// withParams returns a context in which Param.Get finds the job's arguments, and notices are collected.
func (w workspace) withParams(ctx context.Context, store Store) context.Context {
	task := &taskParams{values: sync.OnceValues(func() (values paramValues, err error) {
		if w.Params.isSet() {
			err = w.Params.read(ctx, store, &values)
		}
		return values, err
	})}
	task.ctx = context.WithValue(fieldloss.Collect(ctx), paramsKey{}, task)
	return task.ctx
}

// paramsOf returns nil for a context that is not from withParams.
func paramsOf(ctx context.Context) *taskParams {
	task, _ := ctx.Value(paramsKey{}).(*taskParams)
	return task
}

func (p *param) get(ctx context.Context) (any, error) {
	task := paramsOf(ctx)
	if task == nil {
		return nil, sdk.Permanent(fmt.Errorf("the parameter %q needs the context of a mapper or reducer", p.name))
	}
	if first := task.first.Load(); first != nil && first.of == p {
		return first.value, nil
	}
	known, ok := task.prepared.Load(p)
	if !ok {
		known, _ = task.prepared.LoadOrStore(p, sync.OnceValues(func() (any, error) { return task.prepare(p) }))
	}
	value, err := known.(func() (any, error))()
	if err == nil && !ok {
		task.first.CompareAndSwap(nil, &preparedParam{p, value})
	}
	if err != nil {
		task.failed.CompareAndSwap(nil, new(err))
	}
	return value, err
}

// err returns the first error of Get. A task that has ignored it has computed with a zero value.
// t may be nil.
func (t *taskParams) err() error {
	if t == nil || t.failed.Load() == nil {
		return nil
	}
	return fmt.Errorf("a mapper or reducer has ignored the error of Get: %w", *t.failed.Load())
}

func (t *taskParams) prepare(p *param) (any, error) {
	values, err := t.values()
	if err != nil {
		return nil, err
	}
	if values[p.name] == nil {
		return nil, sdk.Permanent(fmt.Errorf("the job has no parameter %q: pass it with Source.Given", p.name))
	}
	prepared, err := p.prepare(t.ctx, values[p.name])
	if err != nil {
		return nil, fmt.Errorf("parameter %s: %w", p.name, err)
	}
	return prepared, nil
}
