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
// the last entries, which may never have been committed. It leaves the node's data unchanged, and
// works on a temporary copy of the state in scratch.
func SnapshotOfDisk(ctx context.Context, dataDir, scratch string, logger *slog.Logger, to io.Writer) (w fsm.Witness, err error) {
	copied := filepath.Join(scratch, "state")
	machine, err := copyState(dataDir, copied, logger)
	if err != nil {
		return w, err
	}
	defer func() { err = errors.Join(err, machine.Close(), os.RemoveAll(copied)) }()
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

func copyState(dataDir, copied string, logger *slog.Logger) (m *fsm.Machine, err error) {
	lock, err := datadir.Lock(vfs.Default, dataDir)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	if _, known, err := datadir.ReadIdentity(vfs.Default, dataDir); err != nil {
		return nil, err
	} else if !known {
		return nil, fmt.Errorf("%s is not a node's data directory: it has no %s", dataDir, datadir.IdentityFile)
	}
	dir, err := datadir.OpenStateDir(vfs.Default, filepath.Join(dataDir, "state"))
	if err != nil {
		return nil, err
	}
	current, err := dir.Current()
	if err != nil {
		return nil, err
	}
	options := fsm.Options{Logger: logger}
	source, err := fsm.Open(vfs.Default, dir.Join(current.Name()), options)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, source.Close()) }()
	read, write := io.Pipe()
	go func() {
		_, err := source.WriteSnapshot(write)
		_ = write.CloseWithError(err)
	}()
	m, _, err = fsm.Restore(vfs.Default, copied, read, options)
	return m, errors.Join(err, read.Close())
}
