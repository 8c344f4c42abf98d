//go:build chaos

package inject

import (
	"encoding/json"
	"errors"
	"io"
	"os"
	"strings"
	"sync"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/jepsen-lite/internal/faultclient"
)

// fsyncLossFS simulates a failed fsync on Linux below the write-ahead log. The sync reports its
// error once, and the kernel marks the unwritten pages clean. Reads still return the new data, even
// in the next process, and the next sync succeeds without writing them.
//
// The on-disk contents of these pages are saved in a file, which faultclient.LosePower uses to
// simulate a power failure. A page leaves that file when it is rewritten and synced.
type fsyncLossFS struct {
	vfs.FS
	faults *Faults

	mu    sync.Mutex // guards what follows
	kept  faultclient.Forgotten
	wrote map[string]map[int64]bool // pages of kept that were written since the last sync
}

const segmentSuffix = ".wal"

func (d *fsyncLossFS) OpenReadWrite(name string, c vfs.DiskWriteCategory, o ...vfs.OpenOption) (vfs.File, error) {
	f, err := d.FS.OpenReadWrite(name, c, o...)
	if err != nil || !strings.HasSuffix(name, segmentSuffix) {
		return f, err
	}
	return &fsyncLossFile{f, d, name}, nil
}

func (d *fsyncLossFS) Rename(from, to string) error {
	err := d.FS.Rename(from, to)
	d.mu.Lock()
	defer d.mu.Unlock()
	if pages := d.kept[from]; err == nil && pages != nil {
		delete(d.kept, from)
		d.kept[to] = pages
	}
	return err
}

type fsyncLossFile struct {
	vfs.File
	disk *fsyncLossFS
	name string
}

// file returns the path where lost pages are saved, or "" if the fault is not active. failed
// reports whether a sync has already failed.
func (d *fsyncLossFS) file() (path string, failed bool) {
	o, _, _ := d.faults.current()
	if o.Disk.Does != faultclient.Forget {
		return "", false
	}
	if d.kept == nil {
		d.kept, d.wrote = faultclient.Forgotten{}, map[string]map[int64]bool{}
		if content, err := os.ReadFile(o.Disk.Forgotten); err == nil {
			_ = json.Unmarshal(content, &d.kept)
		}
	}
	_, err := os.Stat(o.Disk.Forgotten)
	return o.Disk.Forgotten, err == nil
}

func (f *fsyncLossFile) WriteAt(b []byte, at int64) (int, error) {
	d := f.disk
	d.mu.Lock()
	defer d.mu.Unlock()
	if path, failed := d.file(); path != "" {
		if d.kept[f.name] == nil {
			d.kept[f.name] = map[int64][]byte{}
		}
		if d.wrote[f.name] == nil {
			d.wrote[f.name] = map[int64]bool{}
		}
		for page := at / faultclient.PageBytes; page*faultclient.PageBytes < at+int64(len(b)); page++ {
			if _, known := d.kept[f.name][page]; !failed && !known {
				was := make([]byte, faultclient.PageBytes)
				if _, err := f.File.ReadAt(was, page*faultclient.PageBytes); err != nil && !errors.Is(err, io.EOF) {
					return 0, err
				}
				d.kept[f.name][page] = was
			}
			if failed {
				d.wrote[f.name][page] = true
			}
		}
	}
	return f.File.WriteAt(b, at)
}

func (f *fsyncLossFile) SyncData() error { return f.sync(f.File.SyncData) }
func (f *fsyncLossFile) Sync() error     { return f.sync(f.File.Sync) }

func (f *fsyncLossFile) sync(do func() error) error {
	d := f.disk
	d.mu.Lock()
	defer d.mu.Unlock()
	path, failed := d.file()
	if path == "" || len(d.kept[f.name]) == 0 {
		return do()
	}
	if !failed {
		d.faults.failed.Add(1)
		return errors.Join(syscall.EIO, d.save(path))
	}
	if err := do(); err != nil {
		return err
	}
	for page := range d.wrote[f.name] {
		delete(d.kept[f.name], page)
	}
	clear(d.wrote[f.name])
	return d.save(path)
}

// forget fails one bolt transaction. It saves no pages for the power failure, because opening a
// bolt file rewrites whatever an earlier process may have failed to write.
func (f *Faults) forget() error {
	o, _, _ := f.current()
	if o.Disk.Does != faultclient.Forget {
		return nil
	}
	if _, err := os.Stat(o.Disk.Forgotten); err == nil {
		return nil
	}
	f.failed.Add(1)
	return errors.Join(syscall.EIO, os.WriteFile(o.Disk.Forgotten, []byte("{}"), 0o600))
}

func (d *fsyncLossFS) save(path string) error {
	content, err := json.Marshal(d.kept)
	if err != nil {
		return err
	}
	if err := os.WriteFile(path+".tmp", content, 0o600); err != nil {
		return err
	}
	return os.Rename(path+".tmp", path) // the process may be killed at any moment
}
