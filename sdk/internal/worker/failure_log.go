package worker

import (
	"context"
	"log/slog"
	"sync"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// A worker logs at most maxFailureLines lines of one kind for each task in failureWindow. The next
// line that it logs says how many were suppressed.
const (
	maxFailureLines = 10
	failureWindow   = time.Minute
)

// failureLog logs failed attempts, panics and dead tasks.
type failureLog struct {
	mu      sync.Mutex               // guards windows
	windows map[[2]string]*logWindow // by message and task
}

type logWindow struct {
	since             time.Time
	lines, suppressed int
}

// attempt logs a failed attempt. Snoozes, rate limits and discards are not failures.
func (l *failureLog) attempt(to *slog.Logger, m *apiv1.Assignment, f *apiv1.Failure) {
	switch {
	case f.Snooze || f.RateLimitedMs > 0 || f.Discard:
	case f.UnreachableMs > 0:
		l.write(to, slog.LevelWarn, "task released: this worker cannot reach a service", m, f)
	case f.Error.Stack != "":
		l.write(to, slog.LevelError, "task panicked", m, f, slog.String("stack", f.Error.Stack))
	default:
		l.write(to, slog.LevelWarn, "task attempt failed", m, f)
	}
}

func (l *failureLog) dead(to *slog.Logger, m *apiv1.Assignment, f *apiv1.Failure) {
	l.write(to, slog.LevelError, "task is dead and will not be retried", m, f)
}

func (l *failureLog) write(to *slog.Logger, level slog.Level, message string, m *apiv1.Assignment, f *apiv1.Failure, more ...slog.Attr) {
	suppressed, ok := l.admit([2]string{message, m.Kind})
	if !ok {
		return
	}
	attrs := []slog.Attr{
		slog.String("task", m.Kind), slog.String("job", m.Job), slog.String("step", m.Step), slog.Uint64("item", m.Task.GetShard()),
		slog.Int("attempt", int(m.Attempt)), slog.String("error", f.GetError().GetMessage()),
	}
	if suppressed > 0 {
		attrs = append(attrs, slog.Int("suppressed", suppressed))
	}
	to.LogAttrs(context.Background(), level, message, append(attrs, more...)...)
}

func (l *failureLog) admit(key [2]string) (suppressed int, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	w := l.windows[key]
	if w == nil {
		if l.windows == nil {
			l.windows = map[[2]string]*logWindow{}
		}
		w = new(logWindow)
		l.windows[key] = w
	}
	if time.Since(w.since) >= failureWindow {
		w.since = time.Now()
		w.lines = 0
	}
	if w.lines == maxFailureLines {
		w.suppressed++
		return 0, false
	}
	w.lines++
	suppressed, w.suppressed = w.suppressed, 0
	return suppressed, true
}
