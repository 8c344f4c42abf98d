package resume

import (
	"io/fs"
	"syscall"
	"time"
)

// identity returns a file's inode number, and the time of the last change to it or its metadata.
func identity(info fs.FileInfo) (inode uint64, changed time.Time) {
	stat := info.Sys().(*syscall.Stat_t)
	return stat.Ino, time.Unix(stat.Ctim.Unix())
}
