package datadir

import (
	"errors"
	"fmt"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/cluster/atomicfile"
)

// UnfinishedFile is an empty file that a restore creates first and removes last. Without it, a node
// would take a partial restore for a new directory, and start an empty cluster without tokens.
const UnfinishedFile = "RESTORE-UNFINISHED"

// ErrUnfinished reports a directory that has the UnfinishedFile.
var ErrUnfinished = errors.New("the restore has not finished")

// CheckFinished returns ErrUnfinished if dir is marked.
func CheckFinished(fs vfs.FS, dir string) error {
	_, err := fs.Stat(fs.PathJoin(dir, UnfinishedFile))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return fmt.Errorf("%s: %w: unless `fanfold restore` is still running, repeat it", dir, ErrUnfinished)
}

// MarkUnfinished durably marks dir.
func MarkUnfinished(fs vfs.FS, dir string) error {
	if err := CheckFinished(fs, dir); errors.Is(err, ErrUnfinished) {
		return nil // Create would remove the mark for a moment
	}
	f, err := fs.Create(fs.PathJoin(dir, UnfinishedFile), vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close(), atomicfile.SyncDir(fs, dir))
}

// MarkFinished durably removes the mark.
func MarkFinished(fs vfs.FS, dir string) error {
	return errors.Join(fs.Remove(fs.PathJoin(dir, UnfinishedFile)), atomicfile.SyncDir(fs, dir))
}
