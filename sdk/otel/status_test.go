package otel

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

func TestTracer_PanicAndFailedSubmitAreErrorsAndSnoozeIsNot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := new(recorder)
		tracer := New(r, Config{})
		calls := 0
		task := sdk.NewTask("moody", func(context.Context, int) (int, error) {
			switch calls++; calls {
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
