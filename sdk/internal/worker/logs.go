package worker

import (
	"bytes"
	"context"
	"log/slog"
	"sync"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/internal/sdkerr"
	"github.com/fanfold/fanfold/sdk/internal/warn"
)

// Logger is sdk.Log.
func (a *Attempt) Logger() *slog.Logger {
	m := a.msg
	w := a.session.worker
	local := w.TaskLogger.With("worker", w.Name,
		"job", m.Job, "step", m.Step, "shard", m.Task.GetShard(), "attempt", m.Attempt)
	t := &taskText{}
	t.handler = slog.NewTextHandler(&t.buf, &slog.HandlerOptions{Level: slog.LevelInfo})
	return slog.New(&logHandler{a: a, local: local.Handler(), text: t, attrs: t.handler})
}

// logHandler writes records to the worker's logger and to the job's log in the cluster.
type logHandler struct {
	a     *Attempt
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
	return l >= h.a.session.worker.TaskLog.Level()
}

func (h *logHandler) Enabled(ctx context.Context, l slog.Level) bool {
	return !h.a.IsReplaying() && (h.sends(l) || h.local.Enabled(ctx, l))
}

func (h *logHandler) Handle(ctx context.Context, r slog.Record) error {
	if h.sends(r.Level) {
		text := sdkerr.Clip(h.line(ctx, r), maxLogText)
		h.a.session.logs.add(h.a, &apiv1.LogLine{TimeMs: r.Time.UnixMilli(), Level: int32(r.Level), Text: text})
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
	maxTaskLog    = 64 << 10  // buffered bytes per attempt
	maxSessionLog = 2 << 20   // buffered bytes per worker
	maxLogMessage = 256 << 10 // bytes per message, plus the lines that go with its reports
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
	session *session
	all     map[fence]*logLines
	size    int
}

// add buffers a line of an attempt.
func (o *logBuffer) add(a *Attempt, l *apiv1.LogLine) {
	s := o.session
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.runs(a) {
		return // the attempt has ended
	}
	b := o.all[a.fence]
	if b == nil {
		b = &logLines{msg: &apiv1.TaskLog{Fence: a.msg.Fence, Task: a.msg.Task}}
		o.all[a.fence] = b
	}
	if o.size > maxSessionLog {
		b.msg.Dropped++
		return
	}
	o.size += b.add(l)
	s.sender.flushSoon()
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

// takeSome adds as many buffered lines to m as fit. reportQueue.take has already added those of the
// tasks that m reports. Precondition: mu is held.
func (o *logBuffer) takeSome(m *apiv1.WorkRequest) {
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
		o.session.sender.flushSoon()
	}
}

// WarnOfMistake reports a mistake in a handler to the job's log. It also reaches the process's log,
// once for each task, even if the worker does not copy task logs there.
func (a *Attempt) WarnOfMistake(message string, args ...any) {
	a.Logger().Warn(message, args...)
	if w := a.session.worker; w.TaskLogger != w.Logger {
		warn.Once(w.Logger, a.msg.Kind, message, append(args, "task", a.msg.Kind, "job", a.msg.Job)...)
	}
}
