package diskwatchdog

import (
	"fmt"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A received snapshot needs space beside the node's own state. If a transfer filled the disk, the
// node would exit, and again after each restart. So transfers stop while the node still has space
// for its log.
const (
	keptBytes  = 512 << 20
	keptShare  = 20        // a small disk keeps only 1/keptShare of its size free
	checkEvery = 256 << 10 // bytes written between two checks; far less than any disk keeps
)

// keptOf is the space that transfers leave free on a disk.
func keptOf(disk vfs.DiskUsage) uint64 { return min(keptBytes, disk.TotalBytes/keptShare) }

// CheckSpace returns an error if the disk of path is nearly full. Unknown usage is no error.
func CheckSpace(fs vfs.FS, path string) error {
	disk, err := fs.GetDiskUsage(path)
	if err != nil || disk.AvailBytes >= keptOf(disk) {
		return nil
	}
	return fmt.Errorf("%s has %d MiB left: make room, and the state transfer resumes automatically: %w", path, disk.AvailBytes>>20, syscall.ENOSPC)
}

// SpaceGuard calls CheckSpace periodically during a long write.
type SpaceGuard struct {
	fs   vfs.FS
	path string
	left int // bytes until the next check
}

// NewSpaceGuard guards writes to the disk of path.
func NewSpaceGuard(fs vfs.FS, path string) SpaceGuard { return SpaceGuard{fs: fs, path: path} }

// Use must be called before each write, with its size.
func (r *SpaceGuard) Use(bytes int) error {
	r.left -= bytes
	if r.left > 0 {
		return nil
	}
	r.left = checkEvery
	return CheckSpace(r.fs, r.path)
}
