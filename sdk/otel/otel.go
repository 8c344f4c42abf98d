// Package otel adds OpenTelemetry distributed tracing to Fanfold. One trace covers a job's
// submission and every attempt of its tasks, wherever and whenever they run.
//
// Create a [Tracer] with [New], and install [Tracer.Submit] on clients and [Tracer.Run] on workers:
//
//	tracer := otel.New(provider, otel.Config{}) // the application's trace.TracerProvider
//	client, err := sdk.NewClient(sdk.ClientConfig{OnSubmit: []sdk.SubmitInterceptor{tracer.Submit}})
//	worker := sdk.NewWorker(client, sdk.WorkerConfig{Interceptors: []sdk.Interceptor{tracer.Run}})
//
// Spans have the attributes of OpenTelemetry's messaging conventions. A failed submission, a
// handler's error and a panic set the span's status to Error; a snooze or a rate limit does not.
//
// The trace context is propagated in the job's headers in W3C Trace Context format, so workers in
// other languages can continue it. The package depends only on the OpenTelemetry API; the
// application's TracerProvider controls sampling and export. Binaries that do not import it do not
// link OpenTelemetry.
package otel

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/internal/replay"
)

// Config configures a [Tracer]. The zero value selects the defaults.
type Config struct {
	// Propagator injects the trace context into headers and extracts it. Default: W3C Trace Context
	// (traceparent and tracestate).
	Propagator propagation.TextMapPropagator
	// Items is how many of a map's first items get spans, which keeps traces of large maps
	// readable. Later items get spans only for failed attempts. Default 20; a negative value traces
	// only failures.
	Items int
}

// Tracer creates spans for submissions and attempts.
type Tracer struct {
	tracer  trace.Tracer
	carrier propagation.TextMapPropagator
	items   uint64
}

// New returns a tracer for clients and workers that creates its spans with provider.
func New(provider trace.TracerProvider, cfg Config) *Tracer {
	if cfg.Propagator == nil {
		cfg.Propagator = propagation.TraceContext{}
	}
	cfg.Items = cmp.Or(cfg.Items, 20)
	return &Tracer{tracer: provider.Tracer("github.com/fanfold/fanfold/sdk/otel"), carrier: cfg.Propagator, items: uint64(max(cfg.Items, 0))}
}

// Submit is the interceptor for sdk.ClientConfig.OnSubmit. It adds the job to the submitting
// context's trace, or starts a new trace. Its span lasts until the cluster has responded.
func (t *Tracer) Submit(ctx context.Context, s *sdk.Submission) error {
	ctx, span := t.tracer.Start(ctx, "submit", trace.WithSpanKind(trace.SpanKindProducer),
		messaging("send", "submit", s.ID), trace.WithAttributes(attribute.String("fanfold.job", s.ID)))
	if span.IsRecording() {
		describeGraph(span, s.Job.Graph)
	}
	s.OnDone(func(id string, err error) {
		if err != nil {
			failed(span, errorType(err), err)
		} else if id != s.ID { // a key has matched an existing job
			span.SetAttributes(attribute.String("messaging.message.id", id), attribute.String("fanfold.job", id))
		}
		span.End()
	})
	found := propagation.MapCarrier{}
	t.carrier.Inject(ctx, found)
	for name, value := range found {
		s.Header(name, value)
	}
	return nil
}

// describeGraph names the span after the workflow, and sets its destination if the graph's first
// step names a queue.
func describeGraph(span trace.Span, encoded []byte) {
	var graph struct {
		Name  string
		Steps []struct{ Options struct{ Queue string } }
	}
	if json.Unmarshal(encoded, &graph) != nil {
		return
	}
	span.SetName("submit " + graph.Name)
	if len(graph.Steps) > 0 && graph.Steps[0].Options.Queue != "" {
		span.SetAttributes(attribute.String("messaging.destination.name", graph.Steps[0].Options.Queue))
	}
}

// Run is the interceptor for sdk.WorkerConfig.Interceptors. It runs each attempt in a span of the
// job's trace, and passes the span's context to the handler.
func (t *Tracer) Run(ctx context.Context, input []byte, next sdk.Handler) (result []byte, err error) {
	ctx = t.carrier.Extract(ctx, propagation.MapCarrier(sdk.Headers(ctx)))
	info, began := sdk.Info(ctx), time.Now()
	var inner context.Context
	var span trace.Span
	if info.Shard > 0 && info.Shard >= t.items {
		// The item gets a span only if it fails. Spans of what it calls would have no parent.
		parent := trace.SpanContextFromContext(ctx)
		inner = trace.ContextWithRemoteSpanContext(ctx, parent.WithTraceFlags(parent.TraceFlags().WithSampled(false)))
	} else {
		inner, span = t.start(ctx, info)
	}
	// The panic is not recovered here, so that the worker reports it with its original stack. The
	// methods of a handler's error may panic too, which counts the same.
	kind, cause := "*sdk.PanicError", errPanicked
	defer func() {
		if cause != nil && span == nil {
			_, span = t.start(ctx, info, trace.WithTimestamp(began))
		}
		if span != nil {
			defer span.End()
		}
		if cause != nil {
			failed(span, kind, cause)
		}
	}()
	result, err = next(replay.WithStepInterceptor(inner, t.step), input)
	var delay interface{ Postponed() bool }
	if err == nil || (errors.As(err, &delay) && delay.Postponed()) {
		cause = nil
	} else {
		_ = err.Error()
		kind, cause = errorType(err), err
	}
	return result, err
}

// step runs a step of a durable function in a span below that of its attempt.
func (t *Tracer) step(ctx context.Context, name string, next replay.StepFunc) ([]byte, error) {
	ctx, span := t.tracer.Start(ctx, name, trace.WithAttributes(attribute.String("fanfold.job", sdk.Info(ctx).Job)))
	defer span.End()
	result, err := next(ctx)
	if err != nil {
		failed(span, errorType(err), err)
	}
	return result, err
}

var errPanicked = errors.New("the handler panicked; the attempt history has the stack")

func (t *Tracer) start(ctx context.Context, info sdk.TaskInfo, options ...trace.SpanStartOption) (context.Context, trace.Span) {
	options = append(options, trace.WithSpanKind(trace.SpanKindConsumer), messaging("process", "process", info.Job))
	return t.tracer.Start(ctx, info.Task, append(options, trace.WithAttributes(
		attribute.String("messaging.destination.name", info.Queue),
		attribute.String("messaging.client.id", info.Worker),
		attribute.String("fanfold.job", info.Job),
		attribute.String("fanfold.workflow", info.Workflow),
		attribute.String("fanfold.step", info.Step),
		attribute.Int64("fanfold.item", int64(info.Shard)),
		attribute.Int("fanfold.attempt", info.Attempt),
		attribute.String("fanfold.queue", info.Queue),
		attribute.String("fanfold.worker", info.Worker),
	))...)
}

func messaging(operationType, operationName, job string) trace.SpanStartOption {
	return trace.WithAttributes(
		attribute.String("messaging.system", "fanfold"),
		attribute.String("messaging.operation.type", operationType),
		attribute.String("messaging.operation.name", operationName),
		attribute.String("messaging.message.id", job),
	)
}

func failed(span trace.Span, kind string, err error) {
	span.SetAttributes(attribute.String("error.type", kind))
	span.RecordError(err)
	span.SetStatus(codes.Error, err.Error())
}

// errorType is the cluster's error code, or else the outermost type that is not a mere wrapper.
func errorType(err error) string {
	if api := (*sdk.APIError)(nil); errors.As(err, &api) {
		return api.Code
	}
	for {
		name, inner := fmt.Sprintf("%T", err), errors.Unwrap(err)
		if inner == nil || (!strings.HasPrefix(name, "*fmt.") && !strings.HasPrefix(name, "*sdk.")) {
			return name
		}
		err = inner
	}
}
