package store

import (
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/fsm/internal/diskreclaim"
)

const (
	// compactionWrites is the category under which Pebble creates the output of a compaction.
	compactionWrites vfs.DiskWriteCategory = "pebble-compaction"
	// roomCheckBytes is how much a compaction writes between two checks of the free space.
	roomCheckBytes = 1 << 20
	// abortedPause delays the compaction after an aborted one, which Pebble would repeat at once.
	abortedPause = 2 * time.Second
)

// compactionRoom aborts a compaction before it fills the disk. A compaction deletes its input only
// after it has written all of its output, and a node that cannot write its log exits.
//
// Pebble runs one compaction at a time, so one counter describes it.
type compactionRoom struct {
	written atomic.Uint64 // by the running compaction
	aborted atomic.Bool   // whether the previous compaction was aborted
}

// use counts n bytes of output for the named table, and returns ErrNoRoom if the compaction must
// stop. A reserve of 512 MiB or a tenth of the disk normally stays free. A compaction may still use
// half of the space that was free at its start, because one that drops much and writes little is
// the only way to make room.
func (c *compactionRoom) use(fs vfs.FS, name string, n int) error {
	written := c.written.Add(uint64(n))
	if written/roomCheckBytes == (written-uint64(n))/roomCheckBytes {
		return nil
	}
	disk, err := fs.GetDiskUsage(fs.PathDir(name))
	if floor := min(512<<20, disk.TotalBytes/10); err != nil || disk.AvailBytes >= min(floor, written) {
		return nil
	}
	c.aborted.Store(true)
	return diskreclaim.ErrNoRoom
}

// memtableSize is 64 MiB, or less on a disk under 4 GiB: up to three memtables hold accepted data
// that the disk must still have room for.
func memtableSize(fs vfs.FS, dir string) int64 {
	disk, err := fs.GetDiskUsage(dir)
	if err != nil { // the directory may not exist yet
		disk, err = fs.GetDiskUsage(fs.PathDir(dir))
	}
	if err != nil || disk.TotalBytes == 0 {
		return DefaultMemtableBytes
	}
	return int64(min(max(disk.TotalBytes/64, 1<<20), DefaultMemtableBytes))
}
