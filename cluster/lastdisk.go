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

	"github.com/fanfold/fanfold/fsm"
)

// SnapshotOfDisk writes the state of a stopped node as a snapshot, with all that is in its log: also the last entries, of which nobody can say any
// more whether they were committed. The node's own files stay as they are; a copy of the state is made in scratch, and removed.
func SnapshotOfDisk(ctx context.Context, dataDir, scratch string, logger *slog.Logger, to io.Writer) (w fsm.Witness, err error) {
	copied := filepath.Join(scratch, "state")
	machine, err := copyState(dataDir, copied, logger)
	if err != nil {
		return w, err
	}
	defer func() { err = errors.Join(err, machine.Close(), os.RemoveAll(copied)) }()
	err = WalkLog(ctx, dataDir, func(e LogRecord) error {
		if applied, term := machine.Applied(); e.Index <= applied || e.Term < term {
			return nil // it is in the state, or was left over when that was received from a leader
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
	lock, err := lockDataDir(vfs.Default, dataDir)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	if _, known, err := readIdentity(vfs.Default, dataDir); err != nil {
		return nil, err
	} else if !known {
		return nil, fmt.Errorf("%s is not a node's data directory: it has no %s", dataDir, identityFile)
	}
	dir, err := openStateDir(vfs.Default, filepath.Join(dataDir, "state"))
	if err != nil {
		return nil, err
	}
	now, err := dir.current()
	if err != nil {
		return nil, err
	}
	options := fsm.Options{Logger: logger}
	of, err := fsm.Open(vfs.Default, dir.join(now.name()), options)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, of.Close()) }()
	read, write := io.Pipe()
	go func() {
		_, err := of.WriteSnapshot(write)
		_ = write.CloseWithError(err)
	}()
	m, _, err = fsm.Restore(vfs.Default, copied, read, options)
	return m, errors.Join(err, read.Close())
}
