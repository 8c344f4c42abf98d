package offline

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/internal/datadir"
	"github.com/fanfold/fanfold/cluster/internal/logstore"
	"github.com/fanfold/fanfold/fsm"
)

// Errors of SkipEntry.
var (
	ErrNoEntry      = errors.New("cluster: the node's log does not contain entry")
	ErrEntryApplied = errors.New("cluster: the node has already applied entry")
)

// SkipEntry makes a stopped node skip an entry of its log. It drops the entry's commands or, if
// timer is set to the name in the node's exit message, the effects of that timer. It must be run on
// every node that has the entry before any of them is restarted. It is idempotent.
func SkipEntry(dataDir string, index uint64, timer string) (err error) {
	raftDir := filepath.Join(dataDir, datadir.RaftSubdir)
	if _, err := os.Stat(filepath.Join(raftDir, logstore.StableFile)); err != nil {
		return fmt.Errorf("cluster: %s is not a node's data directory: %w", dataDir, err)
	}
	lock, err := datadir.Lock(vfs.Default, dataDir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	if err := checkNotApplied(filepath.Join(dataDir, datadir.StateSubdir), index); err != nil {
		return err
	}
	store, err := logstore.OpenReadOnly(raftDir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	return OverrideEntry(vfs.Default, dataDir, &logstore.ChecksumLog{LogStore: store}, index, timer)
}

// OverrideEntry is SkipEntry for an open log. It does not check the node's state.
func OverrideEntry(fs vfs.FS, dir string, store raft.LogStore, index uint64, timer string) error {
	all, err := datadir.ReadOverrides(fs, dir)
	if err != nil {
		return err
	}
	var entry raft.Log
	log := datadir.OverriddenLog{LogStore: store, Overrides: all}
	if err := log.GetLog(index, &entry); errors.Is(err, raft.ErrLogNotFound) {
		return fmt.Errorf("%w %d: an older entry is already in its state, and a newer one will be replicated from another node", ErrNoEntry, index)
	} else if err != nil {
		return err
	}
	if entry.Type != raft.LogCommand {
		return fmt.Errorf("cluster: log entry %d is internal to Raft and contains no commands", index)
	}
	if timer == "" {
		entry.Data, err = fsm.WithoutCommands(entry.Data)
	} else {
		entry.Data, err = fsm.WithoutTimer(entry.Data, timer)
	}
	if err != nil {
		return err
	}
	return all.Write(fs, dir, datadir.Override{Index: index, Term: entry.Term, Data: entry.Data})
}

// checkNotApplied fails if the state already contains the entry, because this node would then
// differ from those that skip it.
func checkNotApplied(stateDirectory string, index uint64) error {
	dir := &datadir.StateDir{FS: vfs.Default, Path: stateDirectory}
	current, err := dir.Current()
	if err != nil || current.Number == 0 {
		return err
	}
	applied, err := fsm.StoredIndex(vfs.Default, dir.Join(current.Name()))
	if err == nil && applied >= index {
		err = fmt.Errorf("%w %d, and its state is at %d: either all nodes skip an entry, or none", ErrEntryApplied, index, applied)
	}
	return err
}
