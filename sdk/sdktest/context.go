package sdktest

import (
	"cmp"
	"context"
	"log/slog"
	"testing"

	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/internal/private"
)

// ContextOption configures [Context].
type ContextOption func(*contextConfig)

type contextConfig struct {
	info    sdk.TaskInfo
	headers map[string]string
}

// WithInfo sets what [sdk.Info] returns. Job, Workflow, Step, Task, Queue, Worker and Attempt have
// defaults.
func WithInfo(info sdk.TaskInfo) ContextOption { return func(c *contextConfig) { c.info = info } }

// WithHeaders sets what [sdk.Headers] returns.
func WithHeaders(headers map[string]string) ContextOption {
	return func(c *contextConfig) { c.headers = headers }
}

// Context returns a context for calling a handler directly, without a cluster. [sdk.Log] writes to
// the test's output, and [sdk.ClientOf] returns a client like that of [NewClient].
//
// Calling the handler again with the same context is like a retry: [sdk.Key] is the same, and
// checkpoints and the results of [sdk.Once] are still there. Each new context is a new job.
func Context(t testing.TB, opts ...ContextOption) context.Context {
	t.Helper()
	var c contextConfig
	for _, o := range opts {
		o(&c)
	}
	info, ctx := c.info, t.Context()
	if !info.Deadline.IsZero() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, info.Deadline)
		t.Cleanup(cancel)
	}
	name, attempt := cmp.Or(info.Task, "test"), max(info.Attempt, 1)
	task := &apiv1.Assignment{
		Fence: &apiv1.Fence{Index: uint64(attempt)}, Task: &apiv1.Task{Shard: info.Shard},
		Job: cmp.Or(info.Job, sdk.NewJobID()), Workflow: cmp.Or(info.Workflow, name), Step: cmp.Or(info.Step, name), Kind: name,
		Attempt: uint32(attempt), Crashes: uint32(info.Crashes), Queue: cmp.Or(info.Queue, "default"),
		Schedule: info.Schedule, Headers: c.headers, V12Rules: true,
	}
	if !info.Tick.IsZero() {
		task.TickMs = info.Tick.UnixMilli()
		task.TickZone = info.Tick.Format("-07:00") + "[" + info.Tick.Location().String() + "]"
	}
	logger := slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelDebug}))
	worker := sdk.NewWorker(NewClient(t), sdk.WorkerConfig{Name: cmp.Or(info.Worker, "test"), Logger: logger})
	return private.Of(worker).Context(ctx, task)
}
