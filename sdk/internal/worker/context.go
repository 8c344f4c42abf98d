package worker

import (
	"context"
	"maps"
	"reflect"
	"runtime"
	"strconv"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/internal/replay"
)

type attemptKey struct{}

// AttemptOf returns the attempt of a handler's context. It panics outside a task, because a zero
// value, such as an empty idempotency key, would be silently wrong.
func AttemptOf(ctx context.Context, what string) *Attempt {
	a, ok := Find(ctx)
	if !ok {
		panic("sdk: " + what + " needs the context of a task; this context does not come from a worker")
	}
	return a
}

// Find is AttemptOf for a context that need not be a handler's.
func Find(ctx context.Context) (a *Attempt, ok bool) {
	a, ok = ctx.Value(attemptKey{}).(*Attempt)
	return a, ok
}

// InTask reports whether a context is that of a task.
func InTask(ctx context.Context) bool { return ctx.Value(attemptKey{}) != nil }

// Assignment returns what the leader has dispatched. Do not modify it.
func (a *Attempt) Assignment() *apiv1.Assignment { return a.msg }

// Worker returns the worker that runs the attempt.
func (a *Attempt) Worker() *Worker { return a.session.worker }

// Task returns the attempt's task, or nil if the worker does not have it.
func (a *Attempt) Task() *Task { return a.session.worker.Tasks[a.msg.Kind] }

// IsReplaying reports whether the attempt's durable function repeats what it has done before.
func (a *Attempt) IsReplaying() bool {
	f := a.function.Load()
	return f != nil && f.replaying.Load()
}

// LocatePanic names the record at which a task is panicking, for the error that its worker reports.
func LocatePanic(ctx context.Context, place string) {
	if a, ok := Find(ctx); ok {
		a.panicPlace.Store(&place)
	}
}

// KeyIn returns the idempotency key of the task, or of the function's step that ctx belongs to.
func (a *Attempt) KeyIn(ctx context.Context) string {
	key := a.key()
	if a.function.Load() == nil {
		return key
	}
	if step, own := replay.StepOf(ctx); own || (step != nil && a.Strict()) {
		return a.stepKey(a.msg.Undone, step.KeySuffix())
	}
	if x := replay.Of(ctx); x != nil {
		x.Hazard("sdk.Key belongs to a step: call it inside durable.Step with that step's context, or use sdk.Info(ctx).Job")
	}
	return key
}

// key returns the idempotency key of the attempt's task.
func (a *Attempt) key() string { return a.keyAfter(a.msg.Undone) }

// stepKey returns the key of a function's step, which an operator may have kept or replaced.
func (a *Attempt) stepKey(undone uint32, suffix string) string {
	if own, ok := a.msg.StepUndone[suffix]; ok {
		undone = own
	}
	return a.keyAfter(undone) + suffix
}

func (a *Attempt) keyAfter(undone uint32) string {
	m := a.msg
	key := m.Job + "/" + m.Step + "/" + strconv.FormatUint(m.Task.GetShard(), 10)
	if undone > 0 {
		key += "/" + strconv.FormatUint(uint64(undone), 10)
	}
	return key
}

// SetAttributes is sdk.SetAttributes.
func (a *Attempt) SetAttributes(ctx context.Context, all map[string]string) error {
	if f := a.function.Load(); f != nil && ((f.Strict() && f.replaying.Load()) || replay.IsDry(ctx)) {
		return nil // they were set before the next entry, and may have later values by now
	}
	return a.TellJob(ctx, &apiv1.TellJobRequest{Attributes: all})
}

// TellJob completes q with the attempt's identity, and sends it.
func (a *Attempt) TellJob(ctx context.Context, q *apiv1.TellJobRequest) error {
	s := a.session
	q.Session = s.key()
	q.Fence = a.fence.proto()
	q.Job, q.Step, q.Shard = a.msg.Job, a.msg.Task.GetStep(), a.msg.Task.GetShard()
	return s.client.CallForTask(ctx, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		_, err := api.TellJob(ctx, q)
		return err
	})
}

// maxHandlerDepth limits the stack frames between a handler and its Await that CalledByHandler
// sees.
const maxHandlerDepth = 1024

// CalledByHandler reports whether the current goroutine is running a handler. The context usually
// shows that, but a handler may wait with another one, such as context.Background. It is too slow
// to call for every wait.
func CalledByHandler() bool {
	runsHandlers := runtime.FuncForPC(reflect.ValueOf((*Attempt).do).Pointer()).Name()
	callers := make([]uintptr, maxHandlerDepth)
	frames := runtime.CallersFrames(callers[:runtime.Callers(0, callers)])
	for {
		frame, more := frames.Next()
		if frame.Function == runsHandlers {
			return true
		}
		if !more {
			return false
		}
	}
}

// SummaryHeader carries a description of the local files in a job's input to the workers.
const SummaryHeader = "fanfold-inputs"

// OwnHeaders returns the headers that the application has set.
func OwnHeaders(headers map[string]string) map[string]string {
	if headers[SummaryHeader] == "" {
		return headers
	} else if len(headers) == 1 {
		return nil
	}
	headers = maps.Clone(headers)
	delete(headers, SummaryHeader)
	return headers
}
