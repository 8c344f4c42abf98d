package kernel_test

import (
	"errors"
	"log/slog"
	"os"
	"path"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/view"
)

// A worker's stream may be reading inputs when its node shuts down.
func TestClose_WaitsForReadsAndRefusesLaterOnes(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(fsmtest.OpenWorker("w", 8, "t"))
	var grants []txn.Grant
	for _, name := range []string{"a", "b", "c", "d", "e"} {
		grants = append(grants, h.Apply(fsmtest.Submit(name, fsmtest.Chain(t, 2), `1`)).Grants...)
	}
	for i := range grants {
		grants[i].Input = nil
	}
	var readers sync.WaitGroup
	for range 4 {
		readers.Go(func() {
			for {
				own := append([]txn.Grant(nil), grants...)
				err := h.M.LoadInputs(own, job.MaxInline)
				if err == nil {
					_, _, err = h.M.GrantInput(&grants[0], job.MaxInline)
				}
				if err == nil {
					_, _, err = h.M.JobHead(grants[0].Task.Job)
				}
				if errors.Is(err, pebble.ErrClosed) {
					return
				}
				if err != nil || string(own[4].Input) != "1" {
					t.Errorf("read %s, %v", own[4].Input, err)
					return
				}
			}
		})
	}
	if err := h.M.Close(); err != nil { // fails if an iterator is still open
		t.Error(err)
	}
	readers.Wait()
	if _, _, err := h.M.TaskInputBytes(grants[0].Task, job.MaxInline); !errors.Is(err, pebble.ErrClosed) {
		t.Errorf("a read after Close: %v", err)
	}
	h.M = h.Open(h.Fs, "state") // the harness closes it at the end
}

// A long scan or a snapshot transfer may be in progress when a node shuts down. Close must abort it
// and wait, because Pebble exits the process if it is closed with an open iterator.
func TestClose_EndsAReadUnderWay(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(fsmtest.Submit("a", fsmtest.Chain(t, 2), `1`))
	v := h.M.View()
	closed := make(chan error, 1)
	go func() { closed <- h.M.Close() }()
	err := func() (err error) {
		defer record.Catch(&err)
		v.Disk.Scan([]byte{0}, []byte{0xff}, func(_, _ []byte) bool {
			for h.M.Inside() > 0 {
				runtime.Gosched()
			}
			return true
		})
		return nil
	}()
	if !errors.Is(err, pebble.ErrClosed) {
		t.Errorf("the read ends with %v", err)
	}
	select {
	case <-closed:
		t.Error("the store is closed before the view")
	default:
	}
	if err := errors.Join(v.Close(), <-closed); err != nil {
		t.Error(err)
	}
	h.M = h.Open(h.Fs, "state")
}

func TestView_OfAClosedMachine(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(fsmtest.Submit("a", fsmtest.Chain(t, 2), `1`))
	if err := h.M.Close(); err != nil {
		t.Fatal(err)
	}
	v := h.M.View()
	_, _, listed := v.Jobs(view.JobFilter{}, record.JobID{}, 10)
	_, hashed := h.M.Hash()
	_, written := h.M.WriteSnapshot(new(strings.Builder))
	for what, err := range map[string]error{"list": listed, "hash": hashed, "snapshot": written} {
		if !errors.Is(err, pebble.ErrClosed) {
			t.Errorf("%s: %v", what, err)
		}
	}
	if due := v.NextDueMS(); due != 0 {
		t.Errorf("something is due at %d", due)
	}
	if _, err := h.M.Flush(); err != nil {
		t.Errorf("a flush of what is flushed: %v", err)
	}
	if err := v.Close(); err != nil {
		t.Error(err)
	}
	h.M = h.Open(h.Fs, "state")
}

// A failed Open must close the store, or the next Open would find it locked.
func TestOpen_WhatFailsLeavesNothingOpen(t *testing.T) {
	dir, o := t.TempDir(), txn.Options{Logger: slog.New(slog.DiscardHandler)}
	m, err := fsm.Open(vfs.Default, dir, o)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(m.SetRaw(kernel.RawState(), []byte{255, 255, 255}), m.Close()); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if m, err := fsm.Open(vfs.Default, dir, o); m != nil || !errors.Is(err, record.ErrFormat) {
			t.Fatalf("a state of a newer program: %v", err)
		}
	}
}

// fullDisk fails writes with ENOSPC for files whose names match a pattern. Its errors include the
// path, like those of package os.
type fullDisk struct {
	vfs.FS
	full *atomic.Pointer[string]
}

func onFullDisk(fs vfs.FS, pattern string) fullDisk {
	f := fullDisk{fs, new(atomic.Pointer[string])}
	f.full.Store(&pattern)
	return f
}

func (f fullDisk) refuses(name string) error {
	if full, _ := path.Match(*f.full.Load(), path.Base(name)); full {
		return &os.PathError{Op: "write", Path: name, Err: syscall.ENOSPC}
	}
	return nil
}

func (f fullDisk) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	file, err := f.FS.Create(name, c)
	return fullFile{file, f, name}, err
}

type fullFile struct {
	vfs.File
	disk fullDisk
	name string
}

func (f fullFile) Write(b []byte) (int, error) {
	if err := f.disk.refuses(f.name); err != nil {
		return 0, err
	}
	return f.File.Write(b)
}

// Pebble retries a failed flush forever and reports it only to the event listener, so the failure
// must be fatal, even if the path contains the word "closed".
func TestFlush_OneThatFailsIsFatalWhateverThePath(t *testing.T) {
	for _, dir := range []string{"data", "closed"} {
		disk := onFullDisk(vfs.NewMem(), "")
		var code atomic.Int64
		m, err := fsm.Open(disk, dir, txn.Options{
			Logger: slog.New(slog.DiscardHandler), OnFatal: func(c int, _ string) { code.Store(int64(c)) },
		})
		if err != nil {
			t.Fatal(err)
		}
		tables := "*.sst"
		disk.full.Store(&tables)
		if err := errors.Join(m.SetRaw([]byte{0xf0}, []byte("v")), m.Close()); !errors.Is(err, syscall.ENOSPC) {
			t.Errorf("below %s the flush ends with %v", dir, err)
		}
		if c := code.Load(); c != kernel.ExitStateStore {
			t.Errorf("below %s the process ends with %d", dir, c)
		}
	}
}

// A restore on a full disk must not be fatal, so that the node can continue with its current state.
func TestRestore_WithoutRoomIsAnError(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(fsmtest.Submit("a", fsmtest.Chain(t, 2), `1`))
	var snapshot strings.Builder
	if _, err := h.M.WriteSnapshot(&snapshot); err != nil {
		t.Fatal(err)
	}
	o := txn.Options{Logger: slog.New(slog.DiscardHandler), OnFatal: func(code int, reason string) {
		t.Errorf("the process ends with %d: %s", code, reason)
	}}
	for _, pattern := range []string{"*.sst", "MANIFEST*"} {
		disk := onFullDisk(vfs.NewMem(), pattern)
		if _, _, err := fsm.Restore(disk, "state", strings.NewReader(snapshot.String()), o); !errors.Is(err, syscall.ENOSPC) {
			t.Errorf("no room for %s: %v", pattern, err)
		}
		if left, err := disk.List("state"); err == nil {
			t.Errorf("no room for %s: it leaves %q", pattern, left)
		}
		none := ""
		disk.full.Store(&none)
		m, w, err := fsm.Restore(disk, "state", strings.NewReader(snapshot.String()), o)
		if err != nil {
			t.Fatalf("with room again: %v", err)
		}
		if index, _ := m.Applied(); index != h.Index || w.Index != h.Index {
			t.Errorf("a state of index %d is restored as %d, and named %d", h.Index, index, w.Index)
		}
		if err := m.Close(); err != nil {
			t.Error(err)
		}
	}
}
