package simulation

import (
	"io"
	"math/rand/v2"
	"os"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// incarnation is one run of a node's process, from its start to a crash or clean stop. All disk
// writes go through it, so that a crash falls between two writes.
//
// Goroutines cannot be killed, so a crashed process keeps running briefly as a ghost. It writes to
// a disk that is never read again, and has no network.
type incarnation struct {
	onWrite func(what string, count int, after bool) // may crash the node
	delay   func() time.Duration                     // returns the latency of a log sync

	ended  atomic.Bool
	stall  sync.Mutex // guards what follows
	stuck  chan struct{}
	writes atomic.Int64
}

func (l *incarnation) dead() bool { return l.ended.Load() }

// write is called before and after each disk write.
func (l *incarnation) write(what string, after bool) {
	l.wait()
	if l.dead() {
		return
	}
	n := l.writes.Load()
	if !after {
		n = l.writes.Add(1)
	}
	l.onWrite(what, int(n), after)
}

// sync sleeps for the latency of a log sync.
func (l *incarnation) sync() {
	if d := l.delay(); d > 0 && !l.dead() {
		time.Sleep(d)
	}
}

// hang blocks all writes until release is called.
func (l *incarnation) hang() {
	l.stall.Lock()
	defer l.stall.Unlock()
	if l.stuck == nil {
		l.stuck = make(chan struct{})
	}
}

func (l *incarnation) release() {
	l.stall.Lock()
	defer l.stall.Unlock()
	if l.stuck != nil {
		close(l.stuck)
		l.stuck = nil
	}
}

func (l *incarnation) wait() {
	l.stall.Lock()
	stuck := l.stuck
	l.stall.Unlock()
	if stuck != nil {
		<-stuck
	}
}

// stateDisk is the file system below a node's state.
type stateDisk struct {
	*vfs.MemFS
	life *incarnation
}

func (d *stateDisk) Unwrap() vfs.FS { return d.MemFS }

// crashed returns the files as they would be after a crash. Each unsynced block survives with the
// given probability.
func (d *stateDisk) crashed(percent int, r *rand.Rand) *vfs.MemFS {
	return d.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: percent, RNG: r})
}

func (d *stateDisk) around(what string, do func() error) error {
	d.life.write(what, false)
	err := do()
	d.life.write(what, true)
	return err
}

func (d *stateDisk) file(what, name string, open func() (vfs.File, error)) (f vfs.File, err error) {
	_ = d.around(what+fileKind(name), func() error { f, err = open(); return err })
	if err != nil {
		return nil, err
	}
	return &stateFile{f, d, fileKind(name)}, nil
}

// fileKind returns a label for the kind of a file, with a leading space.
func fileKind(name string) string {
	base := path.Base(name)
	switch ext := path.Ext(base); {
	case strings.HasPrefix(base, "MANIFEST"), strings.HasPrefix(base, "OPTIONS"), strings.HasPrefix(base, "marker."):
		return " " + base[:strings.IndexAny(base, "-.")]
	case strings.HasPrefix(base, "CURRENT"):
		return " CURRENT"
	case strings.HasPrefix(name, logDir+"/"):
		return " log"
	case ext == ".sst", ext == ".log":
		return " " + strings.Replace(ext[1:], "log", "wal", 1)
	case strings.HasPrefix(base, "node.json"):
		return " node.json"
	case len(base) == 6:
		return " directory"
	}
	return " file"
}

func (d *stateDisk) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	return d.file("create", name, func() (vfs.File, error) { return d.MemFS.Create(name, c) })
}

func (d *stateDisk) OpenReadWrite(name string, c vfs.DiskWriteCategory, o ...vfs.OpenOption) (vfs.File, error) {
	return d.file("open", name, func() (vfs.File, error) { return d.MemFS.OpenReadWrite(name, c, o...) })
}

func (d *stateDisk) ReuseForWrite(from, to string, c vfs.DiskWriteCategory) (vfs.File, error) {
	return d.file("reuse", to, func() (vfs.File, error) { return d.MemFS.ReuseForWrite(from, to, c) })
}

func (d *stateDisk) OpenDir(name string) (vfs.File, error) {
	f, err := d.MemFS.OpenDir(name)
	if err != nil {
		return nil, err
	}
	return &stateFile{f, d, " directory"}, nil
}

func (d *stateDisk) Link(from, to string) error {
	return d.around("link"+fileKind(to), func() error { return d.MemFS.Link(from, to) })
}

func (d *stateDisk) Rename(from, to string) error {
	return d.around("rename"+fileKind(to), func() error { return d.MemFS.Rename(from, to) })
}

func (d *stateDisk) Remove(name string) error {
	return d.around("remove"+fileKind(name), func() error { return d.MemFS.Remove(name) })
}

func (d *stateDisk) RemoveAll(name string) error {
	return d.around("remove"+fileKind(name), func() error { return d.MemFS.RemoveAll(name) })
}

func (d *stateDisk) MkdirAll(name string, perm os.FileMode) error {
	return d.around("mkdir"+fileKind(name), func() error { return d.MemFS.MkdirAll(name, perm) })
}

func (d *stateDisk) Lock(name string) (io.Closer, error) { return d.MemFS.Lock(name) }

type stateFile struct {
	vfs.File
	disk *stateDisk
	kind string
}

func (f *stateFile) Write(p []byte) (n int, err error) {
	_ = f.disk.around("write"+f.kind, func() error { n, err = f.File.Write(p); return err })
	return n, err
}

func (f *stateFile) WriteAt(p []byte, at int64) (n int, err error) {
	_ = f.disk.around("write"+f.kind, func() error { n, err = f.File.WriteAt(p, at); return err })
	return n, err
}

func (f *stateFile) Sync() error { return f.disk.around("sync"+f.kind, f.File.Sync) }

// SyncData adds the sync latency for files of the Raft log, whose appends wait for it.
func (f *stateFile) SyncData() error {
	return f.disk.around("sync"+f.kind, func() error {
		if f.kind == " log" {
			f.disk.life.sync()
		}
		return f.File.SyncData()
	})
}

func (f *stateFile) SyncTo(length int64) (full bool, err error) {
	_ = f.disk.around("sync"+f.kind, func() error { full, err = f.File.SyncTo(length); return err })
	return full, err
}
