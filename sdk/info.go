package sdk

import (
	"context"
	"strconv"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// TaskInfo identifies the running attempt of a task.
type TaskInfo struct {
	Job      string // the job's ID
	Workflow string
	Step     string // the step's name in the workflow
	Task     string // the task's name
	// Shard is the item's position in an Each, or the node of a Fold's tree.
	Shard    uint64
	Attempt  int // from 1
	Crashes  int // how many times a worker was lost while running this task
	Queue    string
	Worker   string    // name of this worker
	Deadline time.Time // when the attempt's Timeout expires; zero: none
	Schedule string    // the schedule that created the job; "": none
	Tick     time.Time // the scheduled time of the job's run; zero: none
}

type attemptKey struct{}

// attemptOf returns the attempt of a handler's context. It panics outside a task, because a zero
// value, such as an empty idempotency key, would be silently wrong.
func attemptOf(ctx context.Context, what string) *attempt {
	a, ok := ctx.Value(attemptKey{}).(*attempt)
	if !ok {
		panic("sdk: " + what + " needs the context of a task; this context does not come from a worker")
	}
	return a
}

// Info describes the running task. It panics outside a task.
func Info(ctx context.Context) TaskInfo {
	a := attemptOf(ctx, "Info")
	deadline, _ := ctx.Deadline()
	m := a.msg
	var tick time.Time
	if m.TickMs != 0 {
		tick = time.UnixMilli(m.TickMs)
	}
	return TaskInfo{
		Schedule: m.Schedule, Tick: tick,
		Job: m.Job, Workflow: m.Workflow, Step: m.Step, Task: m.Kind, Shard: m.Task.GetShard(),
		Attempt: int(m.Attempt), Crashes: int(m.Crashes), Queue: m.Queue, Worker: a.session.worker.cfg.Name,
		Deadline: deadline,
	}
}

// ClientOf returns the client of the worker that is running the task. It panics outside a task.
func ClientOf(ctx context.Context) *Client { return attemptOf(ctx, "ClientOf").session.worker.client }

// Headers returns the job's headers, as set by [Header] or a [SubmitInterceptor]. Do not modify the
// map. It panics outside a task.
func Headers(ctx context.Context) map[string]string { return attemptOf(ctx, "Headers").msg.Headers }

// Key returns the task's idempotency key, job/step/shard, which is the same in every attempt on
// every worker. Pass it to external systems so that a side effect is not repeated when a worker
// dies before reporting it.
//
// The key changes when a retry of the job runs the task from scratch: after the task was
// compensated, or because a step that it depends on runs again. Key panics outside a task.
func Key(ctx context.Context) string {
	m := attemptOf(ctx, "Key").msg
	key := m.Job + "/" + m.Step + "/" + strconv.FormatUint(m.Task.GetShard(), 10)
	if m.Undone > 0 {
		key += "/" + strconv.FormatUint(uint64(m.Undone), 10)
	}
	return key
}

// Fence returns the attempt's fencing token, a number that increases with every lease of the task.
// Pass it to stores that can reject writes with an older token, to guard against a paused worker
// that has lost its lease without noticing. It panics outside a task.
func Fence(ctx context.Context) uint64 {
	f := attemptOf(ctx, "Fence").fence
	return f.index<<fencePosBits | uint64(f.pos)
}

// fencePosBits is the width of a lease's position within its log entry. The remaining 44 bits hold
// the entry's index.
const fencePosBits = 20

// Progress reports a task's progress for display. It may be called at any rate: the worker sends
// the latest report within a second. It panics outside a task.
func Progress(ctx context.Context, done, total int64, note string) {
	a := attemptOf(ctx, "Progress")
	a.session.progressed(a, &apiv1.Progress{
		Fence: a.fence.proto(), Done: uint64(max(done, 0)), Total: uint64(max(total, 0)), Note: clip(note, 255),
	})
}
