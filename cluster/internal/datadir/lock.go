package datadir

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/cluster/atomicfile"
)

// LockFile is the empty file that a running node keeps locked.
const LockFile = "LOCK"

// Lock creates the data directory if necessary, and locks it against other processes.
func Lock(fs vfs.FS, dir string) (io.Closer, error) {
	if err := atomicfile.MakeDir(fs, dir); err != nil {
		return nil, err
	}
	path := fs.PathJoin(dir, LockFile)
	// Locking truncates the file, and a node never writes to it.
	if info, err := fs.Stat(path); err == nil && (info.IsDir() || info.Size() > 0) {
		return nil, &ForeignError{Path: path}
	}
	lock, err := fs.Lock(path)
	if _, unopened := errors.AsType[*os.PathError](err); unopened {
		return nil, fmt.Errorf("cluster: lock the data directory: %w", err)
	} else if err != nil {
		return nil, fmt.Errorf("%w (%s is locked: %v); stop it, or give this node its own directory",
			atomicfile.ErrInUse, dir, err)
	}
	return lock, nil
}

// LockToRead is like Lock, but creates nothing, and works in a directory that cannot be written.
func LockToRead(dir string) (io.Closer, error) {
	path := filepath.Join(dir, LockFile)
	if _, err := os.Stat(path); errors.Is(err, os.ErrNotExist) {
		return io.NopCloser(nil), nil // a running node would have created it
	}
	// Only Lock also detects a node in this process.
	lock, err := Lock(vfs.Default, dir)
	if err == nil || heldElsewhere(err) {
		return lock, err
	}
	return lockShared(path)
}
