package sdk

import (
	"bytes"
	"cmp"
	"context"
	"log/slog"
	"math"
	"strconv"
	"sync"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/internal/advice"
	"github.com/fanfold/fanfold/sdk/internal/link"
	"github.com/fanfold/fanfold/sdk/internal/replay"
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
	attempt, crashes := a.counts()
	return TaskInfo{
		Schedule: m.Schedule, Tick: tick,
		Job: m.Job, Workflow: m.Workflow, Step: m.Step, Task: m.Kind, Shard: m.Task.GetShard(),
		Attempt: attempt, Crashes: crashes, Queue: m.Queue, Worker: a.session.worker.cfg.Name,
		Deadline: deadline,
	}
}

// ClientOf returns the client of the worker that is running the task. Its calls carry
// ClientConfig.Token, not the WorkerToken. It panics outside a task.
func ClientOf(ctx context.Context) *Client { return attemptOf(ctx, "ClientOf").session.worker.app }

// Headers returns the job's headers, as set by [Header] or a [SubmitInterceptor]. Do not modify the
// map. It panics outside a task.
func Headers(ctx context.Context) map[string]string {
	return link.OwnHeaders(attemptOf(ctx, "Headers").msg.Headers)
}

// LastAttempt reports whether the running task, or step of a durable function, has no further attempt
// under its retry policy. A permanent error or a deadline can end it earlier. It is always false with
// nodes before release 0.5, and panics outside a task.
func LastAttempt(ctx context.Context) bool {
	a := attemptOf(ctx, "LastAttempt")
	attempt, _ := a.counts()
	step, _ := replay.StepOf(ctx)
	return a.msg.MaxAttempts > 0 && attempt >= int(cmp.Or(step.MaxAttempts(), a.msg.MaxAttempts))
}

// Key returns the task's idempotency key, job/step/shard, which is the same in every attempt on
// every worker. Pass it to external systems so that a side effect is not repeated when a worker
// dies before reporting it.
//
// The key changes when a retry of the job runs the task from scratch: after the task was
// compensated, or because a step that it depends on runs again. In a durable function, each step
// has a key of its own, but the calls of [Once] in a task share one. Key panics outside a task.
func Key(ctx context.Context) string {
	a := attemptOf(ctx, "Key")
	key := a.keyIn(ctx)
	if advisor := advice.Of(ctx); advisor != nil {
		advisor.KeyUsed(key, a.runningSubStep(ctx))
	}
	return key
}

// keyIn returns the idempotency key of the task, or of the function's step that ctx belongs to.
func (a *attempt) keyIn(ctx context.Context) string {
	key := a.key()
	if a.function.Load() == nil {
		return key
	}
	if step, own := replay.StepOf(ctx); own || (step != nil && a.core().strict) {
		return key + step.KeySuffix()
	}
	if x := replay.Of(ctx); x != nil {
		x.Hazard("sdk.Key belongs to a step: call it inside durable.Step with that step's context, or use sdk.Info(ctx).Job")
	}
	return key
}

// key returns the idempotency key of the attempt's task.
func (a *attempt) key() string {
	m := a.msg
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
	if x := replay.InBody(ctx); x != nil {
		x.Hazard("sdk.Fence differs in each replay: call it inside durable.Step")
	}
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

// Heartbeat reports that the handler is alive, for [HeartbeatTimeout]. [Progress] does so too. It
// may be called at any rate. It panics outside a task.
func Heartbeat(ctx context.Context) {
	a := attemptOf(ctx, "Heartbeat")
	a.session.heartbeat(a)
}

// heartbeat resends the attempt's progress, or an empty one, if it has a heartbeat timeout.
func (s *session) heartbeat(a *attempt) {
	if a.msg.HeartbeatMs == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if a.progress == nil {
		a.progress = &apiv1.Progress{Fence: a.fence.proto()}
	}
	if s.runs(a) {
		s.progress[a.fence] = a.progress
		s.flushSoon()
	}
}

// A handler that awaits another job keeps its slot, which that job may need. The worker reports
// such waits as progress, so that an explanation can point out the deadlock.

// awaiting tells the cluster that the handler, if ctx is a handler's, is blocked on a job. The
// returned function ends that.
func awaiting(ctx context.Context, job string) (done func()) {
	a, ok := ctx.Value(attemptKey{}).(*attempt)
	if !ok {
		return func() {}
	}
	a.session.setAwaited(a, job, true)
	return func() { a.session.setAwaited(a, job, false) }
}

func (s *session) setAwaited(a *attempt, job string, waits bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if waits {
		a.awaits++
	} else {
		a.awaits--
	}
	if !s.runs(a) || (!waits && a.awaits > 0) {
		return
	}
	p := a.copyProgress()
	p.Awaiting = ""
	if waits {
		p.Awaiting = job
	}
	s.progress[a.fence], a.progress = p, p
	s.flushSoon()
}

// copyProgress returns the latest report for a change, since the stream may be encoding the original.
// Precondition: session.mu is held.
func (a *attempt) copyProgress() *apiv1.Progress {
	p := a.progress
	return &apiv1.Progress{Fence: a.fence.proto(), Done: p.GetDone(), Total: p.GetTotal(), Note: p.GetNote(), Awaiting: p.GetAwaiting(), Step: p.GetStep()}
}

// NoTaskLog is the value of WorkerConfig.TaskLog that sends no task logs to the cluster.
const NoTaskLog = slog.Level(math.MaxInt32)

// Log returns the running task's logger. It writes to the worker's logger, adding the task's IDs.
// Lines at or above WorkerConfig.TaskLog are also stored with the job, for `fanfold job logs` and
// [Client.Logs].
//
// The cluster keeps 4 KiB of a line, the last 64 KiB of a task's lines and the last 4 MiB of a
// job's. Lines are sent in batches, within a second and before the task finishes. Lines in flight
// can be lost if the leader fails. Log panics outside a task.
func Log(ctx context.Context) *slog.Logger {
	a := attemptOf(ctx, "Log")
	m := a.msg
	w := a.session.worker
	local := w.local.With("worker", w.cfg.Name, "job", m.Job, "step", m.Step, "shard", m.Task.GetShard(), "attempt", m.Attempt)
	t := &taskText{}
	t.handler = slog.NewTextHandler(&t.buf, &slog.HandlerOptions{Level: slog.LevelInfo})
	return slog.New(&logHandler{a: a, local: local.Handler(), text: t, attrs: t.handler})
}

// logHandler writes records to the worker's logger and to the job's log in the cluster.
type logHandler struct {
	a     *attempt
	local slog.Handler
	text  *taskText
	attrs slog.Handler // writes into text
}

// taskText formats attributes as text, one record at a time.
type taskText struct {
	mu      sync.Mutex // guards buf
	buf     bytes.Buffer
	handler slog.Handler
}

func (h *logHandler) sends(l slog.Level) bool {
	return l >= h.a.session.worker.cfg.TaskLog.Level()
}

func (h *logHandler) Enabled(ctx context.Context, l slog.Level) bool {
	if f := h.a.function.Load(); f != nil && f.replaying.Load() {
		return false
	}
	return h.sends(l) || h.local.Enabled(ctx, l)
}

func (h *logHandler) Handle(ctx context.Context, r slog.Record) error {
	if h.sends(r.Level) {
		h.a.session.appendLog(h.a, &apiv1.LogLine{TimeMs: r.Time.UnixMilli(), Level: int32(r.Level), Text: clip(h.line(ctx, r), maxLogText)})
	}
	if h.local.Enabled(ctx, r.Level) {
		return h.local.Handle(ctx, r)
	}
	return nil
}

// textHead is the text handler's prefix for a record at level info without a time or a message.
const textHead = `level=INFO msg=""`

// line formats a record as its message followed by key=value attributes.
func (h *logHandler) line(ctx context.Context, r slog.Record) string {
	bare := slog.NewRecord(time.Time{}, slog.LevelInfo, "", 0)
	r.Attrs(func(a slog.Attr) bool { bare.AddAttrs(a); return true })
	h.text.mu.Lock()
	defer h.text.mu.Unlock()
	h.text.buf.Reset()
	if err := h.attrs.Handle(ctx, bare); err != nil {
		return r.Message
	}
	return r.Message + string(bytes.TrimSuffix(bytes.TrimPrefix(h.text.buf.Bytes(), []byte(textHead)), []byte("\n")))
}

func (h *logHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return &logHandler{h.a, h.local.WithAttrs(attrs), h.text, h.attrs.WithAttrs(attrs)}
}

func (h *logHandler) WithGroup(name string) slog.Handler {
	return &logHandler{h.a, h.local.WithGroup(name), h.text, h.attrs.WithGroup(name)}
}

const (
	maxLogText    = 4 << 10
	maxTaskLog    = 64 << 10    // buffered bytes per attempt
	maxSessionLog = 2 << 20     // buffered bytes per worker
	maxLogMessage = 256 << 10   // bytes per message, plus the lines that go with its reports
	flushInterval = time.Second // how long lines and progress are buffered
)

// logLines are the unsent lines of one attempt. Beyond maxTaskLog, the oldest are dropped.
type logLines struct {
	msg  *apiv1.TaskLog
	size int
}

func lineSize(l *apiv1.LogLine) int { return len(l.Text) + 24 }

func (b *logLines) add(l *apiv1.LogLine) (grown int) {
	b.msg.Lines = append(b.msg.Lines, l)
	grown = lineSize(l)
	for b.size+grown > maxTaskLog && len(b.msg.Lines) > 1 {
		grown -= lineSize(b.msg.Lines[0])
		b.msg.Lines = b.msg.Lines[1:]
		b.msg.Dropped++
	}
	b.size += grown
	return grown
}

// logBuffer holds the unsent lines of a session's attempts.
type logBuffer struct {
	all   map[fence]*logLines
	size  int
	timer *time.Timer // runs while something is buffered
	due   bool        // lines or progress have waited for flushInterval
}

// appendLog buffers a line of an attempt.
func (s *session) appendLog(a *attempt, l *apiv1.LogLine) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.runs(a) {
		return // the attempt has ended
	}
	o := &s.logs
	b := o.all[a.fence]
	if b == nil {
		if o.all == nil {
			o.all = map[fence]*logLines{}
		}
		b = &logLines{msg: &apiv1.TaskLog{Fence: a.msg.Fence, Task: a.msg.Task}}
		o.all[a.fence] = b
	}
	if o.size > maxSessionLog {
		b.msg.Dropped++
		return
	}
	o.size += b.add(l)
	s.flushSoon()
}

// flushSoon ensures that buffered lines and progress are sent within flushInterval. Precondition:
// mu is held.
func (s *session) flushSoon() {
	if s.logs.timer == nil {
		s.logs.timer = time.AfterFunc(flushInterval, s.flushNow)
	}
}

func (s *session) flushNow() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.logs.due, s.logs.timer = true, nil
	s.wakeUp()
}

// take removes and returns the lines of an attempt, or nil.
func (o *logBuffer) take(f fence) *logLines {
	b := o.all[f]
	if b != nil {
		delete(o.all, f)
		o.size -= b.size
	}
	return b
}

// takeLogs adds as many buffered lines to m as fit. takeReports has already added those of the
// tasks that m reports. Precondition: mu is held.
func (s *session) takeLogs(m *apiv1.WorkRequest) {
	o := &s.logs
	size := 0
	for f := range o.all {
		if size > maxLogMessage {
			break
		}
		b := o.take(f)
		size += b.size
		m.Logs = append(m.Logs, b.msg)
	}
	if len(o.all) > 0 {
		s.flushSoon()
	}
}
