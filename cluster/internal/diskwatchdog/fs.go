package diskwatchdog

import (
	"os"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// watchedFS reports every operation to the watchdog, which can then tell a stalled disk from a
// CPU-bound log entry. Removing files is not watched: it may be slow, and nothing waits for it.
type watchedFS struct {
	vfs.FS
	watch *Watchdog
	code  int
}

// WatchFS returns a file system whose operations are watched. A stall exits with code.
func (w *Watchdog) WatchFS(fs vfs.FS, code int) vfs.FS { return watchedFS{fs, w, code} }

func (f watchedFS) Unwrap() vfs.FS { return f.FS }

func (f watchedFS) begin() (end func()) {
	return f.watch.Begin("write the state's directory", f.code)
}

func (f watchedFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	defer f.begin()()
	return f.file(f.FS.Create(name, category))
}

func (f watchedFS) Open(name string, options ...vfs.OpenOption) (vfs.File, error) {
	defer f.begin()()
	return f.file(f.FS.Open(name, options...))
}

func (f watchedFS) OpenReadWrite(name string, category vfs.DiskWriteCategory, options ...vfs.OpenOption) (vfs.File, error) {
	defer f.begin()()
	return f.file(f.FS.OpenReadWrite(name, category, options...))
}

func (f watchedFS) OpenDir(name string) (vfs.File, error) {
	defer f.begin()()
	return f.file(f.FS.OpenDir(name))
}

func (f watchedFS) ReuseForWrite(from, to string, category vfs.DiskWriteCategory) (vfs.File, error) {
	defer f.begin()()
	return f.file(f.FS.ReuseForWrite(from, to, category))
}

func (f watchedFS) Link(from, to string) error {
	defer f.begin()()
	return f.FS.Link(from, to)
}

func (f watchedFS) Rename(from, to string) error {
	defer f.begin()()
	return f.FS.Rename(from, to)
}

func (f watchedFS) MkdirAll(dir string, mode os.FileMode) error {
	defer f.begin()()
	return f.FS.MkdirAll(dir, mode)
}

func (f watchedFS) file(file vfs.File, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	wrapped := &watchedFile{File: file, watch: f.watch, op: operation{name: "read or write the state", code: f.code}}
	f.watch.mu.Lock()
	defer f.watch.mu.Unlock()
	f.watch.files[wrapped] = true
	return wrapped, nil
}

// watchedFile counts started and finished operations. It is on the path of a task, so it uses two
// atomic additions instead of a lock.
type watchedFile struct {
	vfs.File
	watch   *Watchdog
	started atomic.Uint64
	done    atomic.Uint64

	op operation // guarded by watch.mu
}

// tick returns the operation in flight if none has finished since the last tick, or nil.
func (f *watchedFile) tick() *operation {
	done := f.done.Load()
	if f.started.Load() == done || done != f.op.seen {
		f.op.seen, f.op.ticks = done, 0
		return nil
	}
	f.op.ticks++
	return &f.op
}

func (f *watchedFile) begin() { f.started.Add(1) }
func (f *watchedFile) end()   { f.done.Add(1) }

func (f *watchedFile) Close() error {
	f.watch.mu.Lock()
	delete(f.watch.files, f)
	f.watch.mu.Unlock()
	return f.File.Close()
}

func (f *watchedFile) Read(b []byte) (int, error) {
	f.begin()
	defer f.end()
	return f.File.Read(b)
}

func (f *watchedFile) ReadAt(b []byte, at int64) (int, error) {
	f.begin()
	defer f.end()
	return f.File.ReadAt(b, at)
}

func (f *watchedFile) Write(b []byte) (int, error) {
	f.begin()
	defer f.end()
	return f.File.Write(b)
}

func (f *watchedFile) WriteAt(b []byte, at int64) (int, error) {
	f.begin()
	defer f.end()
	return f.File.WriteAt(b, at)
}

func (f *watchedFile) Preallocate(offset, length int64) error {
	f.begin()
	defer f.end()
	return f.File.Preallocate(offset, length)
}

func (f *watchedFile) Sync() error {
	f.begin()
	defer f.end()
	return f.File.Sync()
}

func (f *watchedFile) SyncTo(length int64) (bool, error) {
	f.begin()
	defer f.end()
	return f.File.SyncTo(length)
}

func (f *watchedFile) SyncData() error {
	f.begin()
	defer f.end()
	return f.File.SyncData()
}
