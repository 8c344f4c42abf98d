package sdk

import (
	"cmp"
	"context"
	"log/slog"
	"math"
	"time"

	"github.com/fanfold/fanfold/sdk/internal/replay"
	"github.com/fanfold/fanfold/sdk/internal/sdkerr"
	"github.com/fanfold/fanfold/sdk/internal/stopsignal"
	"github.com/fanfold/fanfold/sdk/internal/worker"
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
	Tick     time.Time // the scheduled time of the job's run, in the schedule's zone; zero: none
}

// Info describes the running task. It panics outside a task.
func Info(ctx context.Context) TaskInfo {
	a := worker.AttemptOf(ctx, "Info")
	deadline := stopsignal.Deadline(ctx)
	m := a.Assignment()
	attempt, crashes := a.Counts()
	return TaskInfo{
		Schedule: m.Schedule, Tick: a.Tick(),
		Job: m.Job, Workflow: m.Workflow, Step: m.Step, Task: m.Kind, Shard: m.Task.GetShard(),
		Attempt: attempt, Crashes: crashes, Queue: m.Queue, Worker: a.Worker().Name,
		Deadline: deadline,
	}
}

// ClientOf returns the client of the worker that is running the task. Its calls carry
// ClientConfig.Token, not the WorkerToken. It panics outside a task.
func ClientOf(ctx context.Context) *Client { return ownerOf(worker.AttemptOf(ctx, "ClientOf")).app }

// Headers returns the job's headers, as set by [Header] or a [SubmitInterceptor]. Do not modify the
// map. It panics outside a task.
func Headers(ctx context.Context) map[string]string {
	return worker.OwnHeaders(worker.AttemptOf(ctx, "Headers").Assignment().Headers)
}

// LastAttempt reports whether the running task, or step of a durable function, has no further attempt
// under its retry policy. A permanent error or a deadline can end it earlier. It panics outside a task.
func LastAttempt(ctx context.Context) bool {
	a := worker.AttemptOf(ctx, "LastAttempt")
	attempt, _ := a.Counts()
	step, _ := replay.StepOf(ctx)
	return a.Assignment().MaxAttempts > 0 && attempt >= int(cmp.Or(step.MaxAttempts(), a.Assignment().MaxAttempts))
}

// Key returns the task's idempotency key, job/step/shard, which is the same in every attempt on
// every worker. Pass it to external systems so that a side effect is not repeated when a worker
// dies before reporting it.
//
// The key changes when a retry of the job runs the task from scratch: after the task was
// compensated, or because a step that it depends on runs again. Each step of a durable function
// has a key of its own, and so has each [Once]. Key panics outside a task.
func Key(ctx context.Context) string {
	a := worker.AttemptOf(ctx, "Key")
	return a.KeyIn(ctx) + a.SubStepSuffix(ctx)
}

// Fence returns the attempt's fencing token, a number that increases with every lease of the task.
// Pass it to stores that can reject writes with an older token, to guard against a paused worker
// that has lost its lease without noticing. It panics outside a task.
func Fence(ctx context.Context) uint64 {
	f := worker.AttemptOf(ctx, "Fence").Assignment().Fence
	if x := replay.InBody(ctx); x != nil {
		x.Hazard("sdk.Fence differs in each replay: call it inside durable.Step")
	}
	return f.GetIndex()<<fencePosBits | uint64(f.GetPos())
}

// fencePosBits is the width of a lease's position within its log entry. The remaining 44 bits hold
// the entry's index.
const fencePosBits = 20

// Progress reports a task's progress for display. It may be called at any rate: the worker sends
// the latest report within a second. It panics outside a task.
func Progress(ctx context.Context, done, total int64, note string) {
	worker.AttemptOf(ctx, "Progress").SetProgress(uint64(max(done, 0)), uint64(max(total, 0)), sdkerr.Clip(note, 255))
}

// Heartbeat reports that the handler is alive, for [HeartbeatTimeout]. [Progress] does so too. It
// may be called at any rate. It panics outside a task.
func Heartbeat(ctx context.Context) { worker.AttemptOf(ctx, "Heartbeat").Heartbeat() }

// NoTaskLog is the value of WorkerConfig.TaskLog that sends no task logs to the cluster.
const NoTaskLog = slog.Level(math.MaxInt32)

// Log returns the running task's logger. It writes to the worker's logger, adding the task's IDs.
// Lines at or above WorkerConfig.TaskLog are also stored with the job, for `fanfold job logs` and
// [Client.Logs].
//
// The cluster keeps 4 KiB of a line, the last 64 KiB of a task's lines and the last 4 MiB of a
// job's. Lines are sent in batches, within a second and before the task finishes. Lines in flight
// can be lost if the leader fails. Log panics outside a task.
func Log(ctx context.Context) *slog.Logger { return worker.AttemptOf(ctx, "Log").Logger() }

// checkClientCall applies the rules of a function's body to a call of a client with its context.
func checkClientCall(ctx context.Context) {
	if x := replay.InBody(ctx); x != nil {
		x.Effect("each replay repeats a client's call in the body of a function: " +
			"use durable.Call, StartDetached, Send or Request, or put it into a durable.Step")
		if !worker.AttemptOf(ctx, "a function").IsReplaying() {
			x.PublishViews() // the call may wait for someone who reads them
		}
	}
}
