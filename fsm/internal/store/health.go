package store

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"

	"github.com/fanfold/fanfold/fsm/internal/diskreclaim"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// The exit codes of a node whose store cannot continue.
const (
	ExitFailure    = 72
	ExitVersion    = 73
	ExitCorruption = 75
)

// ExitCode returns the exit code for an error of the store.
func ExitCode(err error) int {
	switch {
	case errors.Is(err, record.ErrFormat): // written by a newer binary, so a restart cannot help
		return ExitVersion
	case pebble.IsCorruptionError(err), errors.Is(err, record.ErrDamaged):
		return ExitCorruption
	}
	return ExitFailure
}

// health records the first error of Pebble's background work, for which no caller waits. In a live
// store it is fatal. During a restore it is not: a node without room for a received snapshot keeps
// the state that it has.
type health struct {
	live   atomic.Bool
	once   sync.Once
	failed chan struct{} // closed when err is set
	err    error
}

func newHealth() *health { return &health{failed: make(chan struct{})} }

func (h *health) record(err error) {
	h.once.Do(func() {
		h.err = err
		close(h.failed)
	})
}

func (h *health) firstError() error {
	select {
	case <-h.failed:
		return h.err
	default:
		return nil
	}
}

// eventLog is Pebble's logger. A store that cannot write must not stay in the cluster.
type eventLog struct {
	opts   *Options
	health *health
}

func (eventLog) Infof(string, ...any) {}

func (l eventLog) Errorf(format string, args ...any) {
	l.opts.Logger.Error("state store", "err", fmt.Sprintf(format, args...))
}

// Fatalf returns only during a restore, which then fails with the error.
func (l eventLog) Fatalf(format string, args ...any) {
	reason := fmt.Sprintf(format, args...)
	err := errors.New(reason)
	for _, a := range args {
		if cause, ok := a.(error); ok {
			err = cause
		}
	}
	if l.fail(ExitFailure, reason, err) {
		panic("fsm: state store: " + reason)
	}
}

func (l eventLog) fail(exitCode int, reason string, err error) (fatal bool) {
	h := l.health
	h.record(err)
	fatal = h.live.Load()
	if fatal {
		l.opts.OnFatal(exitCode, reason)
	}
	return fatal
}

func eventListener(p *pacer, b *backpressure, l eventLog) *pebble.EventListener {
	return &pebble.EventListener{
		FlushBegin:      func(pebble.FlushInfo) { p.unflushed.Store(0); p.skipped.Store(0) },
		FlushEnd:        func(i pebble.FlushInfo) { p.debt.Add(sizeOf(i.Output)); b.levelsChanged() },
		CompactionBegin: func(pebble.CompactionInfo) { p.room.written.Store(0) },
		CompactionEnd: func(i pebble.CompactionInfo) {
			for _, input := range i.Input {
				if input.Level == 0 && i.Err == nil {
					p.repay(sizeOf(input.Tables))
				}
			}
			b.compactionEnded(i.Err)
		},
		// Pebble retries a failed flush forever, and writes eventually stall (its issues 6139 and
		// 270). The Raft log has everything, so it is safe to exit and replay.
		BackgroundError: func(err error) {
			if !errors.Is(err, ErrClosed) && !errors.Is(err, diskreclaim.ErrNoRoom) {
				l.fail(ExitFailure, err.Error(), err)
			}
		},
		DataCorruption: func(i pebble.DataCorruptionInfo) {
			l.fail(ExitCorruption, i.String(), errors.New(i.String()))
		},
	}
}

func sizeOf(tables []pebble.TableInfo) (bytes int64) {
	for _, t := range tables {
		bytes += int64(t.Size)
	}
	return bytes
}
