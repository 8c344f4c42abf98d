// Package diskwatchdog protects a node from its disk: it ends the process when an operation stalls,
// and stops a snapshot transfer before it fills the disk.
package diskwatchdog

import (
	"context"
	"log/slog"
	"runtime"
	"sync"
	"time"
)

// Watchdog ends the process when a disk operation stalls.
//
// A timeout that returns an error is unsafe: the abandoned write can land later, and then the log
// is not what Raft believes (grafana/pyroscope #4892, #5432). Waiting is no better: heartbeats have
// their own goroutine, so a leader with a dead disk stays leader (hashicorp/raft #503, #614).
// Exiting is safe, because whatever the node has acknowledged is on other disks too.
//
// Time is counted in ticks during which an operation was in flight. A process that was suspended
// for an hour has therefore lost only one tick.
type Watchdog struct {
	tick time.Duration
	log  *slog.Logger
	fail func(code int, reason string)

	warning chan struct{} // capacity 1: a warning is being logged

	mu        sync.Mutex
	last      uint64
	inFlight  map[uint64]*operation
	files     map[*watchedFile]bool
	stalledOp string // an operation that has been in flight for unreadyTicks, or ""
}

type operation struct {
	name  string
	code  int
	limit int // ticks
	ticks int // since it started or last made progress

	progress func() uint64                    // nil for a single read or write
	seen     uint64                           // the last value of progress
	onStall  func() (code int, reason string) // nil: report a stalled disk
}

const (
	// stallTicks is the number of ticks in the timeout.
	stallTicks = 10
	// longTicks is the timeout of operations that may be CPU-bound.
	longTicks = 6 * stallTicks
	// unreadyTicks is when Stalled starts to report an operation.
	unreadyTicks = 3
	// logTimeout limits the wait for a final log message.
	logTimeout = 2 * time.Second
)

// NewWatchdog returns a watchdog that calls fail when an operation takes longer than timeout.
func NewWatchdog(timeout time.Duration, log *slog.Logger, fail func(code int, reason string)) *Watchdog {
	return &Watchdog{tick: timeout / stallTicks, log: log, fail: fail, inFlight: map[uint64]*operation{},
		files: map[*watchedFile]bool{}, warning: make(chan struct{}, 1)}
}

// Begin starts watching one read or write, until end is called. A stall exits with code.
func (w *Watchdog) Begin(name string, code int) (end func()) {
	return w.watch(&operation{name: name, code: code, limit: stallTicks})
}

// BeginLong is Begin for an operation of any length. It stalls when progress stops changing for
// LongTimeout; onStall then gives the exit code.
func (w *Watchdog) BeginLong(name string, progress func() uint64, onStall func() (code int, reason string)) (end func()) {
	return w.watch(&operation{name: name, limit: longTicks, progress: progress, seen: progress(), onStall: onStall})
}

// LongTimeout is how long an operation from BeginLong may go without progress.
func (w *Watchdog) LongTimeout() time.Duration { return longTicks * w.tick }

func (w *Watchdog) watch(op *operation) (end func()) {
	w.mu.Lock()
	w.last++
	id := w.last
	w.inFlight[id] = op
	w.mu.Unlock()
	return func() {
		w.mu.Lock()
		delete(w.inFlight, id)
		w.mu.Unlock()
	}
}

// Run watches until ctx is done.
func (w *Watchdog) Run(ctx context.Context) error {
	ticker := time.NewTicker(w.tick)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
			w.check()
		}
	}
}

func (w *Watchdog) check() {
	slow, stalled := w.count()
	if slow != "" {
		w.warn(slow)
	}
	if stalled == nil {
		return
	}
	BestEffort(func() {
		stacks := make([]byte, 1<<20)
		stacks = stacks[:runtime.Stack(stacks, true)]
		w.log.Error("operation is stalled", "operation", stalled.name, "goroutines", string(stacks))
	})
	if stalled.onStall != nil {
		w.fail(stalled.onStall())
		return
	}
	w.fail(stalled.code, stalled.name+" timed out: the disk is stalled")
}

// count adds a tick to every operation in flight.
func (w *Watchdog) count() (slow string, stalled *operation) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.stalledOp = ""
	for f := range w.files {
		op := f.tick()
		if op != nil && op.ticks >= unreadyTicks {
			w.stalledOp = op.name
		}
		if op != nil && op.ticks == 2 {
			slow = op.name
		} else if op != nil && op.ticks > stallTicks {
			stalled = op
		}
	}
	for _, op := range w.inFlight {
		op.ticks++
		if op.progress != nil {
			if now := op.progress(); now != op.seen {
				op.seen, op.ticks = now, 0
			}
		}
		if op.ticks >= unreadyTicks && op.onStall == nil {
			w.stalledOp = op.name
		}
		if op.ticks == 2 && op.onStall == nil {
			slow = op.name
		}
		if op.ticks > op.limit {
			stalled = op
		}
	}
	return slow, stalled
}

// Stalled names an operation that is taking long, well before that ends the process, or returns "".
func (w *Watchdog) Stalled() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.stalledOp
}

// warn logs a slow operation, unless the previous warning is still blocked.
func (w *Watchdog) warn(operation string) {
	select {
	case w.warning <- struct{}{}:
		go func() {
			defer func() { <-w.warning }()
			w.log.Warn("slow disk operation", "operation", operation, "longer_than", w.tick)
		}()
	default:
	}
}

// BestEffort calls the function, waits briefly for it, and then leaves it running. Use it to log
// before exiting: the log may be on the stalled disk.
func BestEffort(do func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		do()
	}()
	timer := time.NewTimer(logTimeout)
	defer timer.Stop()
	select {
	case <-done:
	case <-timer.C:
	}
}
