//go:build full

package howto_test

import (
	"context"
	"encoding/binary"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"
	"go.opentelemetry.io/otel/trace/noop"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
	"github.com/fanfold/fanfold/sdk/otel"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

// recorder is a tracer provider that records sampled spans.
type recorder struct {
	noop.TracerProvider
	mu    sync.Mutex
	spans []*span
}

type span struct {
	noop.Span
	name    string
	context trace.SpanContext
	parent  trace.SpanContext
	failed  string
	ended   bool

	attributes map[attribute.Key]string
}

type recording struct {
	noop.Tracer
	*recorder
}

func (r *recorder) Tracer(string, ...trace.TracerOption) trace.Tracer { return recording{recorder: r} }

func (r recording) Start(ctx context.Context, name string, o ...trace.SpanStartOption) (context.Context, trace.Span) {
	return r.recorder.Start(ctx, name, o...)
}

func (r *recorder) Start(ctx context.Context, name string, options ...trace.SpanStartOption) (context.Context, trace.Span) {
	parent := trace.SpanContextFromContext(ctx)
	r.mu.Lock()
	defer r.mu.Unlock()
	own := trace.SpanContextConfig{TraceID: parent.TraceID(), TraceFlags: parent.TraceFlags()}
	if !parent.IsValid() {
		own.TraceID, own.TraceFlags = trace.TraceID{15: byte(len(r.spans) + 1)}, trace.FlagsSampled
	}
	binary.BigEndian.PutUint64(own.SpanID[:], uint64(len(r.spans)+1))
	s := &span{name: name, context: trace.NewSpanContext(own), parent: parent, attributes: map[attribute.Key]string{}}
	config := trace.NewSpanStartConfig(options...)
	s.SetAttributes(config.Attributes()...)
	if s.context.IsSampled() {
		r.spans = append(r.spans, s)
	}
	return trace.ContextWithSpan(ctx, s), s
}

func (s *span) SetAttributes(all ...attribute.KeyValue) {
	for _, a := range all {
		s.attributes[a.Key] = a.Value.AsString()
	}
}

func (s *span) SpanContext() trace.SpanContext        { return s.context }
func (s *span) IsRecording() bool                     { return true }
func (s *span) SetName(name string)                   { s.name = name }
func (s *span) SetStatus(code codes.Code, why string) { s.failed = why }
func (s *span) End(options ...trace.SpanEndOption)    { s.ended = true }
func (r *recorder) named(name string) (found []*span) {
	for _, s := range r.spans {
		if s.name == name {
			found = append(found, s)
		}
	}
	return found
}

// One trace contains the caller's span, the submission, each attempt, and a map's first items and
// failed items.
func TestTracer_OneTraceFromTheCallerToEachAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := new(recorder)
		tracer := otel.New(r, otel.Config{Items: 3})
		var once sync.Once
		plan := sdk.NewTask("plan", func(_ context.Context, n int) (all []int, err error) {
			once.Do(func() { err = errors.New("not yet") })
			return make([]int, n), err
		}, sdk.Retry(sdk.RetryPolicy{First: time.Second}))
		item := sdk.NewTask("item", func(ctx context.Context, _ int) (int, error) {
			_, inner := r.Start(ctx, "query") // a span that the handler creates
			inner.End()
			if info := sdk.Info(ctx); info.Shard == 7 && info.Attempt == 1 {
				return 0, errors.New("seven")
			}
			return 1, nil
		}, sdk.Retry(sdk.RetryPolicy{First: time.Second}))
		flow := sdk.NewWorkflow("flow", func(n sdk.Ref[int]) sdk.Ref[[]int] { return sdk.Each(sdk.Then(n, plan), item) })

		c := sdktest.NewCluster(t, 1)
		c.ConfigureClients(func(cfg *sdk.ClientConfig) { cfg.OnSubmit = append(cfg.OnSubmit, tracer.Submit) })
		c.StartWorker(sdk.WorkerConfig{Interceptors: []sdk.Interceptor{tracer.Run}}, flow)
		ctx, caller := r.Start(t.Context(), "request")
		job, err := flow.Submit(ctx, c.Client(), 20)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := job.Await(ctx); err != nil {
			t.Fatal(err)
		}
		caller.End()

		r.mu.Lock()
		defer r.mu.Unlock()
		submit := r.named("submit flow")
		if len(submit) != 1 || submit[0].parent.SpanID() != caller.SpanContext().SpanID() {
			t.Fatalf("the submission: %v", submit)
		}
		if got := r.named("plan"); len(got) != 2 || !strings.Contains(got[0].failed, "not yet") || got[1].failed != "" {
			t.Errorf("both attempts of the plan: %v", got)
		}
		items := r.named("item")
		if len(items) != 4 || len(r.named("query")) != 3 {
			t.Errorf("%d items and %d queries: the first three, and the one that failed", len(items), len(r.named("query")))
		}
		for _, s := range r.spans {
			if s.context.TraceID() != caller.SpanContext().TraceID() || !s.ended {
				t.Errorf("%s is of another trace, or has no end", s.name)
			}
		}
		for _, s := range append(items, r.named("plan")...) {
			if s.parent.SpanID() != submit[0].context.SpanID() {
				t.Errorf("%s has another parent than the submission", s.name)
			}
		}
	})
}

func TestTracer_PanicAndFailedSubmitAreErrorsAndSnoozeIsNot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := new(recorder)
		tracer := otel.New(r, otel.Config{})
		calls := 0
		task := sdk.NewTask("moody", func(context.Context, int) (int, error) {
			calls++
			switch calls {
			case 1:
				return 0, sdk.Snooze(time.Second)
			case 2:
				panic("ouch")
			}
			return 1, nil
		})
		c := sdktest.NewCluster(t, 1)
		c.ConfigureClients(func(cfg *sdk.ClientConfig) { cfg.OnSubmit = append(cfg.OnSubmit, tracer.Submit) })
		c.StartWorker(sdk.WorkerConfig{Interceptors: []sdk.Interceptor{tracer.Run}}, task)
		job, err := task.Submit(t.Context(), c.Client(), 1)
		if err == nil {
			_, err = job.Await(t.Context())
		}
		if err != nil {
			t.Fatal(err)
		}
		if _, err := sdk.SubmitBatch(t.Context(), c.Client(), task, []int{2}, sdk.JobID(job.ID())); err == nil {
			t.Fatal("another input under the same ID was accepted")
		}

		r.mu.Lock()
		defer r.mu.Unlock()
		want := []struct{ operation, errorType string }{
			{"send", ""}, {"process", ""}, {"process", "*sdk.PanicError"}, {"process", ""}, {"send", "CONFLICT"},
		}
		if len(r.spans) != len(want) {
			t.Fatalf("%d spans, want %d", len(r.spans), len(want))
		}
		for i, s := range r.spans {
			a, w := s.attributes, want[i]
			if !s.ended || (s.failed != "") != (w.errorType != "") || a["error.type"] != w.errorType ||
				a["messaging.system"] != "fanfold" || a["messaging.operation.type"] != w.operation || a["messaging.message.id"] != job.ID() {
				t.Errorf("span %d: ended %v, status %q, attributes %v; want %v", i, s.ended, s.failed, a, w)
			}
		}
	})
}

// Each step of a durable function has one span, however often the function is replayed.
func TestTracer_OneSpanForEachStepOfAFunction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := new(recorder)
		tracer := otel.New(r, otel.Config{})
		called := sdk.NewTask("called", func(ctx context.Context, n int) (int, error) {
			_, inner := r.Start(ctx, "query")
			inner.End()
			return n, nil
		})
		function := durable.Define("function", func(ctx context.Context, n int) (int, error) {
			_, _ = durable.Step(ctx, "first", func(context.Context) (int, error) { return n, nil })
			durable.Sleep(ctx, time.Hour)
			return durable.Call(ctx, called, n)
		})
		c := sdktest.NewCluster(t, 1)
		c.ConfigureClients(func(cfg *sdk.ClientConfig) { cfg.OnSubmit = append(cfg.OnSubmit, tracer.Submit) })
		w := c.StartWorker(sdk.WorkerConfig{Interceptors: []sdk.Interceptor{tracer.Run}}, function, called)
		ctx, caller := r.Start(t.Context(), "request")
		job, err := function.Submit(ctx, c.Client(), 1)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := job.Await(ctx); err != nil {
			t.Fatal(err)
		}
		if err := w.Stop(); err != nil {
			t.Fatal(err)
		}
		if steps, queries := r.named("first"), r.named("query"); len(steps) != 1 || len(queries) != 1 || !steps[0].ended {
			t.Errorf("%d spans of the step, %d in the call", len(steps), len(queries))
		}
		for _, s := range r.spans {
			if s.context.TraceID() != caller.SpanContext().TraceID() || s.failed != "" {
				t.Errorf("span %s: trace %s, failure %q", s.name, s.context.TraceID(), s.failed)
			}
		}
	})
}
