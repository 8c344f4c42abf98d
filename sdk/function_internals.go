package sdk

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/dag"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/internal/jsontype"
	"github.com/fanfold/fanfold/sdk/internal/private"
	"github.com/fanfold/fanfold/sdk/internal/replay"
	"github.com/fanfold/fanfold/sdk/internal/worker"
)

// Define turns a new *Task into a durable function. It records the application's source
// line, so it must be called by the function that the application has called. Only tests pass false,
// to record a run as durable.New of release 0.9 did.
func (internals) Define(task Registrable, strict bool) {
	t := task.definition().(*taskDef)
	t.core.function, t.core.strict, t.core.at = true, strict, caller(2)
	if t.core.run != nil {
		t.core.run = functionHandler(t.core.run)
	}
	t.resolve()
	t.core.defaults = t.announcement()
}

// CheckUnit warns about a duration that looks like a number without its unit. It has the same
// rule for its caller.
func (internals) CheckUnit(operation string, d time.Duration) {
	if lacksUnit(d) {
		warnOfUnit(operation, d, caller(2))
	}
}

// EncodeValue encodes a value of the type t that the running job will hold. what names the
// value in an error.
func (internals) EncodeValue(ctx context.Context, what string, t reflect.Type, v any) ([]byte, error) {
	doc, err := jsontype.Marshal(t, v)
	if err != nil {
		return nil, Permanent(&CodecError{What: what, Type: t.String(), Err: err})
	}
	if v != nil && hasExternal(t) {
		keepExternals(ctx, ClientOf(ctx), Log(ctx), Info(ctx).Job, v)
	}
	return doc, nil
}

// DecodeValue is the inverse of EncodeValue. into is a pointer.
func (internals) DecodeValue(ctx context.Context, what string, doc []byte, into any) error {
	if err := decode(doc, into); err != nil {
		return taskDecodeError(ctx, what, doc, pointee(into), err)
	}
	return nil
}

// DescribeCall returns the record of a call or compensation without its value, and its input.
func (f internals) DescribeCall(
	ctx context.Context, unit Registrable, in any, opts []SubmitOption,
) (*apiv1.JournalRecord, *replay.Input, error) {
	u := unit.definition()
	graph, err := u.encodedGraph()
	if err != nil {
		return nil, nil, err
	}
	input, err := f.EncodeInput(ctx, u.inputType(), in)
	if err != nil {
		return nil, nil, err
	}
	var s submitSettings
	for _, o := range slices.Concat(u.submitDefaults(), opts) {
		o.submitOption(&s)
	}
	s.deriveUnique(input.Doc)
	if graph, err = s.overridden(graph); err != nil || len(s.errs) > 0 {
		return nil, nil, errors.Join(append(s.errs, err)...)
	}
	r := &apiv1.JournalRecord{Graph: graph}
	if o := s.job.Options; o != nil {
		r.Options = &apiv1.JobOptions{TimeoutMs: o.TimeoutMs, Unique: o.Unique, Attributes: o.Attributes, StartInMs: o.StartInMs}
		if s.relativeStart {
			o.StartInMs, s.job.NotBeforeMs = 0, 0
		}
		o.TimeoutMs, o.Unique, o.Attributes, o.NoDefaults = 0, nil, nil, nil
		if o.SizeVT() == 0 {
			s.job.Options = nil
		}
	}
	if s.job.SizeVT() > 0 {
		return nil, nil, errors.New("a call takes only the options of steps, JobTimeout, RunIn, Attributes and Unique; for others, use durable.StartDetached")
	}
	if _, err := proto.Marshal(r.Options); err != nil { // it would break the worker's stream
		return nil, nil, fmt.Errorf("an option is not UTF-8: %w", err)
	}
	return r, input, nil
}

// EncodeInput is EncodeValue for a value that a replay compares.
func (f internals) EncodeInput(ctx context.Context, t reflect.Type, in any) (*replay.Input, error) {
	doc, err := f.EncodeValue(ctx, "input", t, in)
	return &replay.Input{Doc: doc, Type: t, Convert: func(doc []byte) ([]byte, error) {
		v := reflect.New(t)
		if err := decode(doc, v.Interface()); err != nil {
			return nil, err
		}
		return jsontype.Marshal(t, v.Elem().Interface())
	}}, err
}

// StepOptions converts the options of a step, and rejects those that a step does not take.
func (internals) StepOptions(opts []AnyOption) (o replay.StepOptions, err error) {
	var s settings
	for _, opt := range opts {
		opt(&s)
	}
	retry := s.options.Retry
	if !retry.IsZero() {
		o.Retry = dag.EncodeDefaults(dag.Options{Retry: retry})
		_, err = dag.ParseDefaults(o.Retry)
	}
	if o.TimeoutMS = s.options.TimeoutMS; slices.Contains(s.unset, "timeout_ms") {
		o.TimeoutMS = dag.MaxDurationMS
	}
	o.KeepUncertain = !s.undoesUncertain(true)
	s.options.UndoUncertain = false
	s.options.Retry, s.options.TimeoutMS = dag.Retry{}, 0
	if retry.CrashLimit != 0 || !reflect.ValueOf(s.options).IsZero() {
		s.fail("a step takes only Timeout, KeepUncertain, and Retry without a CrashLimit; " +
			"for other options, make it a task and use Call")
	}
	return o, errors.Join(append(s.errs, err)...)
}

// CallError returns the error of a failed call.
func (internals) CallError(call *replay.Entry) *JobError {
	e := &JobError{Job: call.Job, State: Failure, Type: call.Err.Type, Message: call.Err.Message}
	e.Details = decodeDetails(call.Err.Details)
	e.recorded = call.Recorded()
	if e.Type == "fanfold.JobCanceled" {
		e.State = Canceled
	}
	if call.CompensationStuck() {
		e.Undo = "STUCK"
	}
	return e
}

// Address describes the job that a callee leads to. It also returns the input of a job that
// the signal would start, from which a key may be derived.
func (f internals) Address(
	ctx context.Context, to Callee, signal string,
) (_ string, input *replay.Input, err error) {
	if start, ok := to.(*starter); ok {
		var s submitSettings
		for _, o := range slices.Concat(start.unit.submitDefaults(), start.opts) {
			o.submitOption(&s)
		}
		if signal != "" { // otherwise the input is the message
			input, err = f.EncodeInput(ctx, start.unit.inputType(), start.in)
		}
		return fmt.Sprintf("start/%s/%s/%s/%s", start.name, s.job.Id, s.job.Key, s.job.Options.GetUnique().GetKey()), input, err
	}
	q := &apiv1.SendSignalRequest{Name: signal}
	to.(Recipient)(q)
	return fmt.Sprintf("%s/%s/%s/%s/%s", q.Id, q.JobKey, q.Workflow, q.Unique, q.Subject), nil, nil
}

// ForDryRun returns the durable functions that a worker would run if it registered the units,
// by name. They have no cluster, and are for a replay.DryRun.
func (internals) ForDryRun(units []Registrable) (map[string]replay.Function, error) {
	c := new(Client)
	c.clientHandle = private.New(clientInternals{c})
	w := NewWorker(c, WorkerConfig{Logger: slog.New(slog.DiscardHandler)})
	w.Register(units...)
	all := map[string]replay.Function{}
	for name, core := range w.tasks {
		if !core.function {
			continue
		}
		all[name] = func(ctx context.Context, task *apiv1.Assignment) replay.Outcome {
			result, err := core.run(private.Of(w).Context(ctx, task), task.Input)
			if err == worker.ErrSuspended {
				return replay.Outcome{Suspended: true}
			}
			return replay.Outcome{Result: result, Err: err}
		}
	}
	return all, errors.Join(w.errs...)
}

// functionHandler returns the handler that runs h as a durable function.
func functionHandler(h Handler) Handler {
	checked := func(ctx context.Context, input []byte) ([]byte, error) {
		x, a := replay.Of(ctx), worker.AttemptOf(ctx, "a durable function")
		if err := x.CheckFields("input", input, a.Task().Input, a.HasOtherTypes()); err != nil {
			x.Fail(err)
		}
		result, err := h(ctx, input)
		if permanent, ok := err.(*permanentError); ok {
			if bad, ok := permanent.Unwrap().(*CodecError); ok && bad.What == "input" {
				replay.Of(ctx).BadInput(bad)
			}
		}
		return result, err
	}
	return func(ctx context.Context, input []byte) ([]byte, error) {
		return worker.RunFunction(ctx, input, checked)
	}
}
