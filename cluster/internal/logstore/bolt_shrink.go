package logstore

import (
	"errors"
	"os"
	"path/filepath"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.etcd.io/bbolt"

	"github.com/fanfold/fanfold/cluster/atomicfile"
)

// shrinkBatchBytes limits one transaction of the copy, which bolt keeps in memory.
const shrinkBatchBytes = 8 << 20

// shrinkBolt rewrites a closed and checked bolt file that is larger than maxBytes and mostly
// unused. Bolt reuses the pages of deleted entries, but never returns them to the file system.
func shrinkBolt(path string, maxBytes int64) error {
	info, err := os.Lstat(path) // a link is small, and so stays
	if err != nil || info.Size() <= maxBytes {
		return nil // openBolt creates the file, or reports the problem
	}
	smaller := path + atomicfile.TemporarySuffix
	defer os.Remove(smaller)
	if copied, err := copyIfSparse(path, smaller, info.Size()); err != nil || !copied {
		return nil // the disk may have no room for the copy, and the large file still works
	}
	if err := os.Rename(smaller, path); err != nil {
		return err
	}
	return atomicfile.SyncDir(vfs.Default, filepath.Dir(path))
}

// copyIfSparse durably copies the content of a bolt file, if less than half of its size is in use.
func copyIfSparse(from, to string, size int64) (copied bool, err error) {
	source, err := bbolt.Open(from, 0o600, &bbolt.Options{ReadOnly: true, PreLoadFreelist: true, Timeout: time.Second})
	if err != nil {
		return false, err
	}
	defer func() { err = errors.Join(err, source.Close()) }()
	var used int64
	err = source.View(func(tx *bbolt.Tx) error {
		used = tx.Size() - int64(source.Stats().FreePageN)*int64(source.Info().PageSize)
		return nil
	})
	if err != nil || used >= size/2 {
		return false, err
	}
	if err := os.Remove(to); err != nil && !errors.Is(err, os.ErrNotExist) { // left by a crash
		return false, err
	}
	target, err := bbolt.Open(to, 0o600, &bbolt.Options{NoFreelistSync: true})
	if err != nil {
		return false, err
	}
	return true, errors.Join(bbolt.Compact(target, source, shrinkBatchBytes), target.Close())
}
