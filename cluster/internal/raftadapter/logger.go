package raftadapter

import (
	"context"
	"fmt"
	"io"
	"log"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

// raftLogger implements hclog.Logger over slog. Raft logs routine events around an election, such
// as an unreachable peer, as errors. So all its levels are lowered by one, and nobody is paged for
// them.
type raftLogger struct {
	log  *slog.Logger
	name string
	args []any

	mu     sync.Mutex
	recent map[string]bool // what was logged in the period that began at since
	since  time.Time
}

// Raft repeats its errors about a peer that is down several times a second. Each is logged once in
// repeatPeriod.
const repeatPeriod, maxRecent = time.Minute, 100

// repeated reports whether a message was logged recently. Its first argument names the peer.
func (l *raftLogger) repeated(msg string, args []any) bool {
	key := fmt.Sprint(msg, args[:min(len(args), 2)])
	l.mu.Lock()
	defer l.mu.Unlock()
	if time.Since(l.since) > repeatPeriod || len(l.recent) == maxRecent {
		l.recent, l.since = map[string]bool{}, time.Now()
	}
	seen := l.recent[key]
	l.recent[key] = true
	return seen
}

// NewLogger returns a logger for Raft that writes to log.
func NewLogger(log *slog.Logger) hclog.Logger { return &raftLogger{log: log, name: "raft"} }

func slogLevel(level hclog.Level) slog.Level {
	switch level {
	case hclog.Error:
		return slog.LevelWarn
	case hclog.Warn:
		return slog.LevelInfo
	case hclog.Info:
		return slog.LevelDebug
	}
	return slog.LevelDebug - 4
}

func (l *raftLogger) Log(level hclog.Level, msg string, args ...any) {
	if level >= hclog.Warn && strings.HasPrefix(msg, "failed to ") && l.repeated(msg, args) {
		level = hclog.Info
	}
	if to := slogLevel(level); l.log.Enabled(context.Background(), to) {
		printed := slices.Clone(args)
		for i, arg := range printed {
			if f, ok := arg.(hclog.Format); ok && len(f) > 0 {
				printed[i] = fmt.Sprintf(fmt.Sprint(f[0]), f[1:]...)
			}
		}
		l.log.Log(context.Background(), to, "raft: "+msg, printed...)
	}
}

func (l *raftLogger) is(level hclog.Level) bool {
	return l.log.Enabled(context.Background(), slogLevel(level))
}

func (l *raftLogger) Trace(msg string, args ...any) { l.Log(hclog.Trace, msg, args...) }
func (l *raftLogger) Debug(msg string, args ...any) { l.Log(hclog.Debug, msg, args...) }
func (l *raftLogger) Info(msg string, args ...any)  { l.Log(hclog.Info, msg, args...) }
func (l *raftLogger) Warn(msg string, args ...any)  { l.Log(hclog.Warn, msg, args...) }
func (l *raftLogger) Error(msg string, args ...any) { l.Log(hclog.Error, msg, args...) }
func (l *raftLogger) IsTrace() bool                 { return l.is(hclog.Trace) }
func (l *raftLogger) IsDebug() bool                 { return l.is(hclog.Debug) }
func (l *raftLogger) IsInfo() bool                  { return l.is(hclog.Info) }
func (l *raftLogger) IsWarn() bool                  { return l.is(hclog.Warn) }
func (l *raftLogger) IsError() bool                 { return l.is(hclog.Error) }
func (l *raftLogger) ImpliedArgs() []any            { return l.args }
func (l *raftLogger) Name() string                  { return l.name }
func (l *raftLogger) Named(string) hclog.Logger     { return l }
func (l *raftLogger) ResetNamed(string) hclog.Logger {
	return l
}
func (l *raftLogger) SetLevel(hclog.Level)  {}
func (l *raftLogger) GetLevel() hclog.Level { return hclog.Info }

func (l *raftLogger) With(args ...any) hclog.Logger {
	return &raftLogger{log: l.log.With(args...), name: l.name, args: append(l.args[:len(l.args):len(l.args)], args...)}
}

func (l *raftLogger) StandardLogger(*hclog.StandardLoggerOptions) *log.Logger {
	return slog.NewLogLogger(l.log.Handler(), slog.LevelInfo)
}

func (l *raftLogger) StandardWriter(*hclog.StandardLoggerOptions) io.Writer {
	return l.StandardLogger(nil).Writer()
}
