package cluster

import (
	"fmt"
	"io"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A state that is received needs room for itself twice, beside the one that the node has; one that is sent, once. Were it to fill the disk, the node could
// not write its log any more: it would end, and again after each start, for the state is sent again. So that stops while there is room for the node's own work.
const (
	roomKept  = 512 << 20
	roomShare = 20       // but no more than this part of a small disk
	roomEach  = 32 << 20 // bytes between two looks
)

// roomOf is what a node keeps of a disk for its own work.
func roomOf(disk vfs.DiskUsage) uint64 { return min(roomKept, disk.TotalBytes/roomShare) }

// checkRoom returns an error when the disk below path is nearly full. Where nobody knows how full it is, there is room.
func checkRoom(fs vfs.FS, path string) error {
	disk, err := fs.GetDiskUsage(path)
	if err != nil || disk.AvailBytes >= roomOf(disk) {
		return nil
	}
	return fmt.Errorf("%s has %d MiB left: make room, and the state transfer resumes automatically: %w", path, disk.AvailBytes>>20, syscall.ENOSPC)
}

// room is checked while many bytes are written.
type room struct {
	fs   vfs.FS
	path string
	left int // bytes that may be written before the next look
}

func (r *room) use(bytes int) error {
	if r.left -= bytes; r.left > 0 {
		return nil
	}
	r.left = roomEach
	return checkRoom(r.fs, r.path)
}

// roomyReader reads what becomes files only while there is room for them.
type roomyReader struct {
	from io.Reader
	room room
}

func (r *roomyReader) Read(p []byte) (int, error) {
	if err := r.room.use(len(p)); err != nil {
		return 0, err
	}
	return r.from.Read(p)
}
