package cluster

import (
	"context"
	"log/slog"
	"runtime"
	"sync"
	"time"
)

// watchdog ends the process when a write to the disk hangs.
//
// The naive way is a timeout that turns the hang into an error. It has broken clusters: the write
// that was given up lands later, and the log no longer is what Raft believes (grafana/pyroscope
// #4892, #5432). Doing nothing is no better: heartbeats are sent by a goroutine of their own, so a
// leader with a dead disk stays leader and the cluster stands still (hashicorp/raft #503, #614).
// So the process ends; what it had promised is on the other disks.
//
// Time is counted in ticks during which the operation was seen in flight, not by the clock: after the
// process was stopped and continued (SIGSTOP, a suspended laptop) one tick has passed, not an hour.
//
// Whoever reads the node's log may wait for the same disk. So nothing here waits for the log for longer than lastWords.
type watchdog struct {
	tick time.Duration
	log  *slog.Logger
	fail func(code int, reason string)

	warning chan struct{} // capacity 1: a warning is being written

	mu     sync.Mutex
	last   uint64
	flying map[uint64]*watched
	files  map[*watchedFile]bool
	hangs  string // a write or read that has been in flight for stuckTicks; "": there is none
}

type watched struct {
	name  string
	code  int
	limit int // ticks
	ticks int // since it began, or was last seen to get on

	progress func() uint64     // nil: it is one write, and must return in time
	seen     uint64            // what progress returned last
	why      func() *ExitError // nil: the disk hangs
}

const (
	// stallTicks is how finely the stall timeout is measured; a warning is due after one of them.
	stallTicks = 10
	// longTicks is the limit for what may keep a processor busy: it has six times as long as one write to the disk.
	longTicks = 6 * stallTicks
	// lastWords is how long the end of the process waits for what it says before.
	lastWords = 2 * time.Second
)

func newWatchdog(timeout time.Duration, log *slog.Logger, fail func(code int, reason string)) *watchdog {
	return &watchdog{tick: timeout / stallTicks, log: log, fail: fail, flying: map[uint64]*watched{},
		files: map[*watchedFile]bool{}, warning: make(chan struct{}, 1)}
}

// begin says that one write or read began; the caller calls the function returned when it ended. Code is
// what the process exits with should it hang.
func (w *watchdog) begin(name string, code int) (end func()) {
	return w.watch(&watched{name: name, code: code, limit: stallTicks})
}

// beginLong is begin for what takes as long as it takes: it hangs when progress returns the same for longTicks. Then why says how the process ends.
func (w *watchdog) beginLong(name string, progress func() uint64, why func() *ExitError) (end func()) {
	return w.watch(&watched{name: name, limit: longTicks, progress: progress, seen: progress(), why: why})
}

func (w *watchdog) watch(op *watched) (end func()) {
	w.mu.Lock()
	w.last++
	id := w.last
	w.flying[id] = op
	w.mu.Unlock()
	return func() {
		w.mu.Lock()
		delete(w.flying, id)
		w.mu.Unlock()
	}
}

// Run watches until ctx is done.
func (w *watchdog) Run(ctx context.Context) error {
	ticker := time.NewTicker(w.tick)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
			w.look()
		}
	}
}

func (w *watchdog) look() {
	slow, stalled := w.count()
	if slow != "" {
		w.warn(slow)
	}
	if stalled == nil {
		return
	}
	within(lastWords, func() {
		stacks := make([]byte, 1<<20)
		stacks = stacks[:runtime.Stack(stacks, true)]
		w.log.Error("operation is stalled", "operation", stalled.name, "goroutines", string(stacks))
	})
	end := &ExitError{stalled.code, stalled.name + " timed out: the disk is stalled"}
	if stalled.why != nil {
		end = stalled.why()
	}
	w.fail(end.Code, end.Reason)
}

// count adds a tick to all that is in flight.
func (w *watchdog) count() (slow string, stalled *watched) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.hangs = ""
	for f := range w.files {
		op := f.tick()
		if op != nil && op.ticks >= stuckTicks {
			w.hangs = op.name
		}
		if op != nil && op.ticks == 2 {
			slow = op.name
		} else if op != nil && op.ticks > stallTicks {
			stalled = op
		}
	}
	for _, op := range w.flying {
		op.ticks++
		if op.progress != nil {
			if now := op.progress(); now != op.seen {
				op.seen, op.ticks = now, 0
			}
		}
		if op.ticks >= stuckTicks && op.why == nil {
			w.hangs = op.name
		}
		if op.ticks == 2 && op.why == nil {
			slow = op.name
		}
		if op.ticks > op.limit {
			stalled = op
		}
	}
	return slow, stalled
}

// hanging names what the disk has not answered for a while, long before that ends the process; "": nothing.
func (w *watchdog) hanging() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.hangs
}

// warn says that the disk is slow, unless that is being said.
func (w *watchdog) warn(operation string) {
	select {
	case w.warning <- struct{}{}:
		go func() {
			defer func() { <-w.warning }()
			w.log.Warn("slow disk operation", "operation", operation, "longer_than", w.tick)
		}()
	default:
	}
}

// within does something for at most so long; what takes longer goes on by itself.
func within(limit time.Duration, do func()) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		do()
	}()
	timer := time.NewTimer(limit)
	defer timer.Stop()
	select {
	case <-done:
	case <-timer.C:
	}
}
