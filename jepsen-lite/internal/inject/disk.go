//go:build chaos

package inject

import (
	"fmt"
	"math/rand/v2"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/fanfold/fanfold/jepsen-lite/internal/faultclient"
)

// These messages identify injected errors in a node's log.
const (
	failedText = "chaos: injected disk failure"
	fullText   = "chaos: injected full disk"
)

// write is called before each write. It delays, blocks or fails according to the current order.
// room reports whether the write needs free space.
func (f *Faults) write(concerns func(faultclient.Disk) bool, room bool) error {
	o, _, lifted := f.current()
	if !concerns(o.Disk) {
		return nil
	}
	switch o.Disk.Does {
	case faultclient.Slow:
		f.slowed.Add(1)
		time.Sleep(o.Disk.Delay)
	case faultclient.Hang:
		f.hung.Add(1)
		<-lifted
	case faultclient.Error:
		f.failed.Add(1)
		return fmt.Errorf("%s: %w", failedText, syscall.EIO)
	case faultclient.Full:
		if room {
			f.refused.Add(1)
			return fmt.Errorf("%s: %w", fullText, syscall.ENOSPC)
		}
	}
	return nil
}

func ofState(d faultclient.Disk) bool { return d.State }
func ofLog(d faultclient.Disk) bool   { return d.Log }

// FS wraps the state store's file system with the disk faults. If under is nil, it wraps the
// operating system's.
func (f *Faults) FS(under vfs.FS) vfs.FS { return f.fs(under, ofState) }

// LogFS returns the file system for the write-ahead log. Under the EIO fault half of the writes
// succeed, so that syncs fail too and leave it unknown whether the data is on disk.
func (f *Faults) LogFS() vfs.FS { return f.fs(&fsyncLossFS{FS: vfs.Default, faults: f}, ofLog) }

func (f *Faults) fs(under vfs.FS, concerns func(faultclient.Disk) bool) vfs.FS {
	if under == nil {
		under = vfs.Default
	}
	return errorfs.Wrap(under, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if o, _, _ := f.current(); o.Disk.SyncsOnly && op.Kind != errorfs.OpFileSync && op.Kind != errorfs.OpFileSyncData {
			return nil
		}
		switch op.Kind {
		case errorfs.OpFileWriteAt:
			if o, _, _ := f.current(); o.Disk.Does == faultclient.Error && concerns(o.Disk) && rand.IntN(2) == 0 {
				return nil
			}
			return f.write(concerns, true)
		case errorfs.OpCreate, errorfs.OpLink, errorfs.OpMkdirAll, errorfs.OpFilePreallocate, errorfs.OpFileWrite:
			return f.write(concerns, true)
		case errorfs.OpRename, errorfs.OpReuseForWrite, errorfs.OpRemove, errorfs.OpRemoveAll, errorfs.OpFileSync, errorfs.OpFileSyncData, errorfs.OpFileSyncTo:
			return f.write(concerns, false)
		}
		return nil
	}))
}
