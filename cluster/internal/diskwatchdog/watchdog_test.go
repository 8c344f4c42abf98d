package diskwatchdog

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const exitCode = 72

func TestWatchdog_CountsTicksNotTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var codes []int
		w := NewWatchdog(10*time.Second, slog.New(slog.DiscardHandler), func(code int, _ string) { codes = append(codes, code) })
		ctx, cancel := context.WithCancel(t.Context())
		go w.Run(ctx)
		end := w.Begin("flush", exitCode)
		time.Sleep(9 * time.Second)
		end()
		time.Sleep(time.Minute)
		if codes != nil {
			t.Errorf("a flush of 9 s ended the process: %v", codes)
		}
		defer w.Begin("flush", exitCode)()
		time.Sleep(12 * time.Second)
		cancel()
		synctest.Wait()
		if len(codes) == 0 || codes[0] != exitCode {
			t.Errorf("a hanging flush: exit codes %v", codes)
		}
	})
}

func TestWatchdog_ProgressIsNoStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var written atomic.Uint64
		var exit atomic.Int64
		w := NewWatchdog(10*time.Second, slog.New(slog.DiscardHandler), func(code int, _ string) { exit.Store(int64(code)) })
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go w.Run(ctx)
		defer w.BeginLong("close", written.Load, func() (int, string) { return exitCode, "stalled" })()
		for range 12 {
			time.Sleep(8 * time.Second)
			written.Add(1)
		}
		if code := exit.Load(); code != 0 {
			t.Errorf("a flush that writes ended the process with %d", code)
		}
		time.Sleep(70 * time.Second)
		if code := exit.Load(); code != exitCode {
			t.Errorf("a flush that does not write any more ended the process with %d, want %d", code, exitCode)
		}
	})
}

func TestWatchFS_TellsAStalledFileFromASlowOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var codes atomic.Int64
		watch := NewWatchdog(10*time.Second, slog.New(slog.DiscardHandler), func(code int, reason string) { codes.CompareAndSwap(0, int64(code)) })
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go watch.Run(ctx)
		disk := watch.WatchFS(vfs.NewMem(), exitCode)
		f, err := disk.Create("outgoing", vfs.WriteCategoryUnspecified)
		if err != nil {
			t.Fatal(err)
		}
		for range 5 {
			f.(*watchedFile).begin()
			time.Sleep(5 * time.Second)
			f.(*watchedFile).end()
		}
		if code := codes.Load(); code != 0 {
			t.Errorf("a slow disk ends the process with %d", code)
		}
		f.(*watchedFile).begin()
		time.Sleep(15 * time.Second)
		if code := codes.Load(); code != exitCode {
			t.Errorf("a hanging disk ends the process with %d", code)
		}
	})
}
