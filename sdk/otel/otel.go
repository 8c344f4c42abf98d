// Package otel adds OpenTelemetry distributed tracing to Fanfold. One trace covers a job's
// submission and every attempt of its tasks, wherever and whenever they run.
//
// Create a [Tracer] with [New], and install [Tracer.Submit] on clients and [Tracer.Run] on workers:
//
//	tracer := otel.New(provider, otel.Config{}) // the application's trace.TracerProvider
//	client, err := sdk.NewClient(sdk.ClientConfig{OnSubmit: []sdk.SubmitInterceptor{tracer.Submit}})
//	worker := sdk.NewWorker(client, sdk.WorkerConfig{Interceptors: []sdk.Interceptor{tracer.Run}})
//
// The trace context is propagated in the job's headers in W3C Trace Context format, so workers in
// other languages can continue it. The package depends only on the OpenTelemetry API; the
// application's TracerProvider controls sampling and export. Binaries that do not import it do not
// link OpenTelemetry.
package otel

import (
	"context"
	"encoding/json"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"

	"github.com/fanfold/fanfold/sdk"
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
	if cfg.Items == 0 {
		cfg.Items = 20
	}
	return &Tracer{tracer: provider.Tracer("github.com/fanfold/fanfold/sdk/otel"), carrier: cfg.Propagator, items: uint64(max(cfg.Items, 0))}
}

// Submit is the interceptor for sdk.ClientConfig.OnSubmit. It adds the job to the submitting
// context's trace, or starts a new trace.
func (t *Tracer) Submit(ctx context.Context, s *sdk.Submission) error {
	ctx, span := t.tracer.Start(ctx, "submit", trace.WithSpanKind(trace.SpanKindProducer), trace.WithAttributes(attribute.String("fanfold.job", s.ID)))
	defer span.End()
	if span.IsRecording() {
		var graph struct{ Name string }
		if json.Unmarshal(s.Job.Graph, &graph) == nil {
			span.SetName("submit " + graph.Name)
		}
	}
	found := propagation.MapCarrier{}
	t.carrier.Inject(ctx, found)
	for name, value := range found {
		s.Header(name, value)
	}
	return nil
}

// Run is the interceptor for sdk.WorkerConfig.Interceptors. It runs each attempt in a span of the
// job's trace, and passes the span's context to the handler.
func (t *Tracer) Run(ctx context.Context, input []byte, next sdk.Handler) ([]byte, error) {
	ctx = t.carrier.Extract(ctx, propagation.MapCarrier(sdk.Headers(ctx)))
	info := sdk.Info(ctx)
	if info.Shard > 0 && info.Shard >= t.items {
		return t.quiet(ctx, info, input, next)
	}
	ctx, span := t.start(ctx, info)
	defer span.End()
	result, err := next(ctx, input)
	failed(span, err)
	return result, err
}

// quiet runs an attempt without a span, and makes one afterwards if it has failed.
func (t *Tracer) quiet(ctx context.Context, info sdk.TaskInfo, input []byte, next sdk.Handler) ([]byte, error) {
	began := time.Now()
	parent := trace.SpanContextFromContext(ctx)
	// what the function calls would be in the trace, without what it belongs to
	result, err := next(trace.ContextWithRemoteSpanContext(ctx, parent.WithTraceFlags(parent.TraceFlags().WithSampled(false))), input)
	if err != nil {
		_, span := t.start(ctx, info, trace.WithTimestamp(began))
		failed(span, err)
		span.End()
	}
	return result, err
}

func (t *Tracer) start(ctx context.Context, info sdk.TaskInfo, options ...trace.SpanStartOption) (context.Context, trace.Span) {
	return t.tracer.Start(ctx, info.Task, append(options, trace.WithSpanKind(trace.SpanKindConsumer), trace.WithAttributes(
		attribute.String("fanfold.job", info.Job),
		attribute.String("fanfold.workflow", info.Workflow),
		attribute.String("fanfold.step", info.Step),
		attribute.Int64("fanfold.item", int64(info.Shard)),
		attribute.Int("fanfold.attempt", info.Attempt),
		attribute.String("fanfold.queue", info.Queue),
		attribute.String("fanfold.worker", info.Worker),
	))...)
}

func failed(span trace.Span, err error) {
	if err != nil {
		span.RecordError(err)
		span.SetStatus(codes.Error, err.Error())
	}
}
