package offline

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/cluster/atomicfile"
	"github.com/fanfold/fanfold/cluster/internal/datadir"
	"github.com/fanfold/fanfold/cluster/internal/diskwatchdog"
)

// targets are the directories that a restore has locked and marked as unfinished, parents first.
type targets struct {
	dirs  []string
	locks []io.Closer
}

// add locks and marks a directory, which it creates if necessary.
func (t *targets) add(dir string) error {
	if err := checkTarget(dir); err != nil { // locking would leave a file in somebody else's directory
		return err
	}
	lock, err := datadir.Lock(vfs.Default, dir)
	if err != nil {
		return err
	}
	t.locks = append(t.locks, lock)
	if err := checkTarget(dir); err != nil { // another restore may have finished meanwhile
		return err
	}
	t.dirs = append(t.dirs, dir)
	return datadir.MarkUnfinished(vfs.Default, dir)
}

// checkTarget accepts a directory that is missing, empty or marked as unfinished.
func checkTarget(dir string) error {
	entries, err := os.ReadDir(filepath.Clean(dir))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	marked := errors.Is(datadir.CheckFinished(vfs.Default, dir), datadir.ErrUnfinished)
	for _, entry := range entries {
		name := entry.Name()
		// A new volume has the first, and a restore that ended before its mark leaves the second.
		harmless := name == "lost+found" || name == datadir.LockFile
		// An older release ignores the mark, and an operator may copy a node's files beside it.
		nodeHasRun := name == diskwatchdog.BallastFile || name == datadir.HistoryFile
		switch {
		case marked && nodeHasRun:
			return fmt.Errorf("%s is marked as an unfinished restore, but has the files of a node that has run: "+
				"move it aside, or delete %s in it to keep using that data", dir, datadir.UnfinishedFile)
		case !marked && !harmless:
			return fmt.Errorf("%s is not empty (it has %q): restore needs an empty directory, and replaces only "+
				"an unfinished restore", dir, name)
		}
	}
	return nil
}

// clear deletes what a restore writes, except for the marks. A restore can take long, and other
// files may have been put there meanwhile.
func (t *targets) clear() (err error) {
	identity := datadir.IdentityFile
	written := []string{identity, identity + atomicfile.TemporarySuffix, datadir.RaftSubdir, datadir.StateSubdir}
	for _, dir := range t.dirs {
		for _, name := range written {
			if path := filepath.Join(dir, name); !slices.Contains(t.dirs, path) { // a node may be named "raft"
				err = errors.Join(err, os.RemoveAll(path))
			}
		}
	}
	return err
}

// finish removes the marks, the parent's last.
func (t *targets) finish() error {
	for _, dir := range slices.Backward(t.dirs) {
		if err := datadir.MarkFinished(vfs.Default, dir); err != nil {
			return err
		}
	}
	return nil
}

func (t *targets) unlock() (err error) {
	for _, lock := range t.locks {
		err = errors.Join(err, lock.Close())
	}
	return err
}
