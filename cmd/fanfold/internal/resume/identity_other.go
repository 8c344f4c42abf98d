//go:build !linux && !darwin

package resume

import (
	"io/fs"
	"time"
)

// identity has only the modification time to offer on this system.
func identity(info fs.FileInfo) (inode uint64, changed time.Time) { return 0, info.ModTime() }
