package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/cluster/internal/datadir"
	"github.com/fanfold/fanfold/fsm"
)

// SnapshotOfDisk writes a snapshot of a stopped node's state with its whole log applied, including
// the last entries, which may never have been committed. It needs no write access to the node's
// data, and works on a temporary copy of the state in scratch.
func SnapshotOfDisk(ctx context.Context, dataDir, scratch string, logger *slog.Logger, to io.Writer) (w fsm.Witness, err error) {
	if err := os.MkdirAll(scratch, 0o700); err != nil {
		return w, err
	}
	copied, err := os.MkdirTemp(scratch, "state")
	if err != nil {
		return w, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(copied)) }()
	if err := copyState(dataDir, copied); err != nil {
		return w, err
	}
	machine, err := fsm.Open(vfs.Default, copied, fsm.Options{Logger: logger})
	if err != nil {
		return w, err
	}
	defer func() { err = errors.Join(err, machine.Close()) }()
	err = WalkLog(ctx, dataDir, func(e LogRecord) error {
		if applied, term := machine.Applied(); e.Index <= applied || e.Term < term {
			return nil // already applied, or left over from before an installed snapshot
		}
		_, err := e.Apply(machine)
		return err
	})
	if err != nil {
		return w, err
	}
	return machine.WriteSnapshot(to)
}

// copyState copies the files of a stopped node's state. Pebble writes to a directory that it opens,
// and this one may be on the last surviving disk.
func copyState(dataDir, to string) (err error) {
	lock, err := datadir.LockToRead(dataDir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	if _, known, err := datadir.ReadIdentity(vfs.Default, dataDir); err != nil {
		return err
	} else if !known {
		return fmt.Errorf("%s is not a node's data directory: it has no %s", dataDir, datadir.IdentityFile)
	}
	dir := datadir.StateDir{FS: vfs.Default, Path: filepath.Join(dataDir, "state")}
	current, err := dir.Current()
	if err != nil {
		return err
	} else if current.Number == 0 {
		return fmt.Errorf("%s has no state: %s is missing", dataDir, dir.Join(datadir.CurrentFile))
	}
	return os.CopyFS(to, os.DirFS(dir.Join(current.Name())))
}
