package wal

import (
	"errors"
	"math/rand/v2"
	"slices"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// forgetful is a file system with a page cache like Linux's. Reads come from the cache. A failed
// sync reports its error once and marks the pages clean, so the next sync succeeds without writing
// them, even in a new process. Directory entries are durable at once.
type forgetful struct {
	vfs.FS
	disk     map[string]*platter
	failSync int // this many syncs from now one fails; 0: none does
}

type platter struct {
	content []byte
	dirty   map[int]bool // pages that the cache has and the disk has not
}

const pageBytes = 4096

func newForgetful(t *testing.T) *forgetful {
	return &forgetful{FS: fresh(t), disk: map[string]*platter{}}
}

func (f *forgetful) OpenReadWrite(name string, c vfs.DiskWriteCategory, o ...vfs.OpenOption) (vfs.File, error) {
	file, err := f.FS.OpenReadWrite(name, c, o...)
	if f.disk[name] == nil {
		f.disk[name] = &platter{dirty: map[int]bool{}}
	}
	return &forgetfulFile{file, f, f.disk[name]}, err
}

func (f *forgetful) Rename(from, to string) error {
	f.disk[to] = f.disk[from]
	delete(f.disk, from)
	return f.FS.Rename(from, to)
}

func (f *forgetful) Remove(name string) error {
	delete(f.disk, name)
	return f.FS.Remove(name)
}

type forgetfulFile struct {
	vfs.File
	fs *forgetful
	on *platter
}

func (f *forgetfulFile) WriteAt(b []byte, at int64) (int, error) {
	for page := int(at) / pageBytes; page*pageBytes < int(at)+len(b); page++ {
		f.on.dirty[page] = true
	}
	return f.File.WriteAt(b, at)
}

func (f *forgetfulFile) SyncData() error { return f.Sync() }

func (f *forgetfulFile) Sync() error {
	if len(f.on.dirty) == 0 {
		return nil
	}
	defer clear(f.on.dirty)
	if f.fs.failSync--; f.fs.failSync == 0 {
		return syscall.EIO
	}
	cached, err := readAll(f.File)
	if err != nil {
		return err
	}
	f.on.content = append(f.on.content, make([]byte, len(cached)-len(f.on.content))...)
	for page := range f.on.dirty {
		copy(f.on.content[page*pageBytes:], cached[page*pageBytes:min((page+1)*pageBytes, len(cached))])
	}
	return nil
}

// loseCache is what a failure of the power leaves.
func (f *forgetful) loseCache(t *testing.T) *forgetful {
	left := newForgetful(t)
	for name, on := range f.disk {
		file, err := left.FS.Create(name, vfs.WriteCategoryUnspecified)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := file.Write(slices.Clone(on.content)); err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(file.Sync(), file.Close()); err != nil {
			t.Fatal(err)
		}
		left.disk[name] = &platter{content: on.content, dirty: map[int]bool{}}
	}
	return left
}

// A sync fails during random operations, which ends the process. The next process may acknowledge
// what it finds, so that must be on disk when Open returns.
func TestFsync_RecoveredEntriesSurviveAPowerFailure(t *testing.T) {
	lost := 0
	for seed := range uint64(60) {
		rng := rand.New(rand.NewPCG(seed, 11))
		disk, m := newForgetful(t), &model{cut: -1}
		for life := range 6 {
			open := func() *Log {
				l, err := Open(disk, "log", Options{SegmentBytes: 20_000})
				if err != nil {
					t.Fatalf("seed %d, life %d: %v", seed, life, err)
				}
				if _, err := m.settle(l); err != nil {
					t.Fatalf("seed %d, life %d: %v", seed, life, err)
				}
				return l
			}
			never := func() bool { return false }
			l := open()
			disk.failSync = 1 + rng.IntN(20)
			var err error
			for err == nil {
				err = m.step(l, rng, never)
			}
			if !errors.Is(err, syscall.EIO) {
				t.Fatalf("seed %d: %v", seed, err)
			}
			disk.failSync = 0
			_ = l.Close()

			before := len(m.entries)
			l = open()
			lost += len(m.entries) - before
			m.pending, m.cut = nil, -1 // whatever became of them, it stays so
			for range rng.IntN(3) {
				if err := m.step(l, rng, never); err != nil {
					t.Fatalf("seed %d: %v", seed, err)
				}
			}
			m.pending, m.cut = nil, -1
			disk = disk.loseCache(t)
		}
	}
	if lost < 50 {
		t.Errorf("only %d entries were in the cache and not on the disk: the test does not test", lost)
	}
}
