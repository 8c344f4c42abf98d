package sdk

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/dag"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/internal/jsontype"
	"github.com/fanfold/fanfold/sdk/internal/link"
	"github.com/fanfold/fanfold/sdk/internal/replay"
)

// This file implements what package link offers to package durable.

func init() {
	link.MakeFunction = makeFunction
	link.DescribeCall = describeCall
	link.EncodeValue = encodeHeld
	link.DecodeValue = func(ctx context.Context, what string, doc []byte, into any) error {
		if err := decode(doc, into); err != nil {
			return taskDecodeError(ctx, what, doc, pointee(into), err)
		}
		return nil
	}
	link.InputType = func(ctx context.Context) reflect.Type { return attemptOf(ctx, "Continue").core().in }
	link.EncodeInput = encodeInput
	link.StepOptions = stepOptions
	link.Address = addressOf
	link.Send = sendFromStep
	link.JobOptions = jobOptionsOf
	link.ReadReceipt = readReceipt
	link.Refusal = func(code, message string) error { return apiError(&apiv1.ErrorInfo{Code: code, Message: message}) }
	link.ReadValue = func(ctx context.Context, client any, q *apiv1.ReadValueRequest) ([]byte, error) {
		return client.(*Client).readAll(ctx, q)
	}
	link.Unseal = func(client any, doc []byte) ([]byte, error) { return client.(*Client).unseal(doc) }
	link.Functions = dryFunctions
}

func makeFunction(task any, strict bool) {
	t := task.(Registrable).definition().(*taskDef)
	t.core.function, t.core.strict, t.core.at = true, strict, caller(2)
	if t.core.run != nil {
		t.core.run = functionHandler(t.core.run)
	}
	t.resolve()
	t.core.defaults = t.announcement()
}

func encodeHeld(ctx context.Context, what string, t reflect.Type, v any) ([]byte, error) {
	doc, err := jsontype.Marshal(t, v)
	if err != nil {
		return nil, Permanent(&CodecError{What: what, Type: t.String(), Err: err})
	}
	if v != nil && hasExternal(t) {
		keepExternals(ctx, ClientOf(ctx), Log(ctx), Info(ctx).Job, v)
	}
	return doc, nil
}

func describeCall(ctx context.Context, unit, in, opts any) (*apiv1.JournalRecord, *replay.Input, error) {
	u := unit.(Registrable).definition()
	graph, err := u.encodedGraph()
	if err != nil {
		return nil, nil, err
	}
	input, err := encodeInput(ctx, u.inputType(), in)
	if err != nil {
		return nil, nil, err
	}
	var s submitSettings
	for _, o := range slices.Concat(u.submitDefaults(), opts.([]SubmitOption)) {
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

func encodeInput(ctx context.Context, t reflect.Type, in any) (*replay.Input, error) {
	doc, err := encodeHeld(ctx, "input", t, in)
	return &replay.Input{Doc: doc, Type: t, Convert: func(doc []byte) ([]byte, error) {
		v := reflect.New(t)
		if err := decode(doc, v.Interface()); err != nil {
			return nil, err
		}
		return jsontype.Marshal(t, v.Elem().Interface())
	}}, err
}

func stepOptions(opts any) (o replay.StepOptions, err error) {
	var s settings
	for _, opt := range opts.([]AnyOption) {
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
	s.options.Retry, s.options.TimeoutMS = dag.Retry{}, 0
	if retry.CrashLimit != 0 || !reflect.ValueOf(s.options).IsZero() {
		s.fail("a step takes only Timeout, and Retry without a CrashLimit; for other options, make it a task and use Call")
	}
	return o, errors.Join(append(s.errs, err)...)
}

func addressOf(ctx context.Context, to any, signal string) (_ string, input *replay.Input, err error) {
	if start, ok := to.(*starter); ok {
		var s submitSettings
		for _, o := range slices.Concat(start.unit.submitDefaults(), start.opts) {
			o.submitOption(&s)
		}
		if signal != "" { // otherwise the input is the message
			input, err = encodeInput(ctx, start.unit.inputType(), start.in)
		}
		return fmt.Sprintf("start/%s/%s/%s/%s", start.name, s.job.Id, s.job.Key, s.job.Options.GetUnique().GetKey()), input, err
	}
	q := &apiv1.SendSignalRequest{Name: signal}
	to.(Recipient)(q)
	return fmt.Sprintf("%s/%s/%s/%s/%s", q.Id, q.JobKey, q.Workflow, q.Unique, q.Subject), nil, nil
}

func dryFunctions(units any) (map[string]link.Function, error) {
	w := NewWorker(new(Client), WorkerConfig{Logger: slog.New(slog.DiscardHandler)})
	w.Register(units.([]Registrable)...)
	all := map[string]link.Function{}
	for name, core := range w.tasks {
		if !core.function {
			continue
		}
		all[name] = func(ctx context.Context, task *apiv1.Assignment) replay.Outcome {
			result, err := core.run(detachedContext(ctx, w, task), task.Input)
			if err == errSuspended {
				return replay.Outcome{Suspended: true}
			}
			return replay.Outcome{Result: result, Err: err}
		}
	}
	return all, errors.Join(w.errs...)
}
