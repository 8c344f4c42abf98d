package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/atomicfile"
	"github.com/fanfold/fanfold/cluster/internal/diskwatchdog"
	"github.com/fanfold/fanfold/cluster/internal/logstore"
	"github.com/fanfold/fanfold/cluster/internal/replica"
	"github.com/fanfold/fanfold/cluster/internal/wal"
	"github.com/fanfold/fanfold/fsm"
)

// hangingLog hangs until hang is closed, once hanging is set.
type hangingLog struct {
	raft.LogStore
	hang    chan struct{}
	hanging atomic.Bool
}

func (l *hangingLog) StoreLogs(logs []*raft.Log) error {
	if l.hanging.Load() {
		<-l.hang
	}
	return l.LogStore.StoreLogs(logs)
}

// A leader whose log hangs must not stay leader: heartbeats go on, so the others would never elect.
func TestWatchdog_AHangingLogEndsTheProcess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		var disk *hangingLog
		w.start("n1", func(c *Config) {
			open := c.OpenLogs
			c.OpenLogs = func(dir string) (LogStores, error) {
				stores, err := open(dir)
				disk = &hangingLog{LogStore: stores.Log, hang: make(chan struct{})}
				stores.Log = disk
				return stores, err
			}
		})
		n := w.leader("n1")
		disk.hanging.Store(true)
		e, _ := n.Leading()
		go e.HashState(w.ctx)
		hung := time.Now()
		if why := n.Unready(); why != "" {
			t.Errorf("not ready: %s", why)
		}
		w.until("it is not ready any more", func() bool { return n.Unready() != "" })
		if took := time.Since(hung); took > 5*time.Second {
			t.Errorf("load balancers ask it for %v", took)
		}
		w.until("the process ends", func() bool { return w.exits("n1") != nil })
		if took := time.Since(hung); took < 10*time.Second || took > 15*time.Second {
			t.Errorf("it took %v", took)
		}
		if exits := w.exits("n1"); !slices.Equal(exits, []int{ExitLogStore}) {
			t.Errorf("exit codes %v", exits)
		}
		close(disk.hang) // a real process would be gone
		if err := <-n.run; err == nil {
			t.Error("Run ended without an error")
		}
		n.run = nil
	})
}

// unreadLog blocks every caller until free is closed.
type unreadLog struct {
	slog.Handler
	free chan struct{}
}

func (l unreadLog) Enabled(context.Context, slog.Level) bool { return true }

func (l unreadLog) Handle(context.Context, slog.Record) error { <-l.free; return nil }

// The process must exit even if its final log message blocks, because the log's reader may be
// waiting for the stalled disk.
func TestWatchdog_ItsLastWordsDoNotHoldIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		free := make(chan struct{})
		logger := slog.New(unreadLog{slog.DiscardHandler, free})
		exits := make(chan int, 1)
		n := &Node{logger: logger, cfg: Config{Exit: func(code int) { exits <- code }}, stop: func(error) {}, exited: make(chan struct{})}
		n.watch = diskwatchdog.NewWatchdog(10*time.Second, logger, n.fail)
		ctx, cancel := context.WithCancel(t.Context())
		go n.watch.Run(ctx)
		end := n.watch.Begin("append to the log", ExitLogStore)
		start := time.Now()
		if code := <-exits; code != ExitLogStore || time.Since(start) > 20*time.Second {
			t.Errorf("it ends with %d after %v", code, time.Since(start))
		}
		end()
		close(free)
		cancel()
	})
}

// A full disk fails several writes at once, and a caller that returned would panic or serve reads
// without acknowledged writes.
func TestFail_ALaterFailureWaitsForTheExit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		free, events := make(chan struct{}), make(chan string, 3)
		n := &Node{
			logger: slog.New(unreadLog{slog.DiscardHandler, free}), stop: func(error) {}, exited: make(chan struct{}),
			cfg: Config{Exit: func(code int) { events <- fmt.Sprint("exit ", code) }},
		}
		go n.fail(ExitLogStore, "first")
		synctest.Wait()
		go func() {
			n.fail(ExitStateStore, "second")
			events <- "returned"
		}()
		synctest.Wait()
		close(free)
		synctest.Wait()
		close(events)
		var got []string
		for event := range events {
			got = append(got, event)
		}
		if want := []string{"exit 71", "returned"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestStoreErrors_HaveTheirExitCodes(t *testing.T) {
	for err, want := range map[error]int{
		errDisk: ExitLogStore, logstore.ErrApplied: ExitInvariant, wal.ErrCorrupt: ExitCorruption,
		atomicfile.ErrCorrupt: ExitCorruption,
	} {
		if got := storeExitCode(fmt.Errorf("read: %w", err)); got != want {
			t.Errorf("%v: code %d, want %d", err, got, want)
		}
	}
}

func TestClassifyStateError_ANewerFormatHasItsExitCode(t *testing.T) {
	var exit *ExitError
	if err := replica.ClassifyOpenError(fmt.Errorf("open: %w", fsm.ErrFormat)); !errors.As(err, &exit) || exit.Code != ExitVersion || !errors.Is(err, fsm.ErrFormat) {
		t.Errorf("got %v", err)
	}
}
