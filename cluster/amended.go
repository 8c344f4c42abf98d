package cluster

import (
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/internal/durable"
	"github.com/fanfold/fanfold/cluster/internal/logstore"
	"github.com/fanfold/fanfold/fsm"
)

// An entry that panics or never finishes does so on every node, and again after each restart. An
// operator then overrides it in the data directory of each stopped node. The log itself is
// unchanged, but every read of the entry, to apply it or to replicate it, returns the override. A
// lagging follower or a node that joins later therefore gets either the overridden entry or a
// snapshot in which that was applied.

// Override replaces the data of one log entry.
type datadir_Override struct {
	Index uint64 `json:"index"`
	Term  uint64 `json:"term"`
	Data  []byte `json:"data"`
}

// Overrides is the content of amended.json.
type datadir_Overrides struct {
	Format  int                `json:"format"`
	Entries []datadir_Override `json:"entries"`
	Sum     uint32             `json:"sum"` // checksum of Entries
}

const (
	datadir_OverridesFile = "amended.json"
	overridesFormat       = 1
)

func (a *datadir_Overrides) sum() uint32 {
	content, _ := json.Marshal(a.Entries)
	return crc32.Checksum(content, castagnoli)
}

// ReadOverrides reads the overrides of a data directory. A missing file means none.
func datadir_ReadOverrides(fs vfs.FS, dir string) (*datadir_Overrides, error) {
	a := new(datadir_Overrides)
	content, err := durable.ReadFile(fs, fs.PathJoin(dir, datadir_OverridesFile))
	if errors.Is(err, os.ErrNotExist) {
		return a, nil
	}
	if err == nil {
		if err = json.Unmarshal(content, a); err != nil {
			err = durable.Corruptf("%v", err)
		}
	}
	switch {
	case err != nil:
		return nil, fmt.Errorf("cluster: %s in %s: %w", datadir_OverridesFile, dir, err)
	case a.Format > overridesFormat:
		return nil, &ExitError{Code: ExitVersion, Reason: fmt.Sprintf("%s in %s has format %d; this binary supports up to %d", datadir_OverridesFile, dir, a.Format, overridesFormat)}
	case a.Sum != a.sum():
		return nil, fmt.Errorf("cluster: %s in %s: %w", datadir_OverridesFile, dir, durable.Corruptf("checksum mismatch"))
	}
	return a, nil
}

func (a *datadir_Overrides) find(index, term uint64) *datadir_Override {
	for i := range a.Entries {
		if e := &a.Entries[i]; e.Index == index && e.Term == term {
			return e
		}
	}
	return nil
}

// OverriddenLog is a log store whose reads return overridden entries in place of the stored ones.
type datadir_OverriddenLog struct {
	raft.LogStore
	*datadir_Overrides
}

func (l datadir_OverriddenLog) GetLog(index uint64, log *raft.Log) error {
	err := l.LogStore.GetLog(index, log)
	if err == nil && len(l.Entries) > 0 {
		if e := l.find(index, log.Term); e != nil {
			log.Data = e.Data
		}
	}
	return err
}

// Errors of SkipEntry.
var (
	ErrNoEntry      = errors.New("cluster: the node's log does not contain entry")
	ErrEntryApplied = errors.New("cluster: the node has already applied entry")
)

// SkipEntry makes a stopped node skip an entry of its log. It drops the entry's commands or, if
// timer is set to the name in the node's exit message, the effects of that timer. It must be run on
// every node that has the entry before any of them is restarted. It is idempotent.
func SkipEntry(dataDir string, index uint64, timer string) (err error) {
	cfg := Config{DataDir: dataDir, FS: vfs.Default}
	raftDir := cfg.raftDir()
	if _, err := os.Stat(filepath.Join(raftDir, logstore.StableFile)); err != nil {
		return fmt.Errorf("cluster: %s is not a node's data directory: %w", dataDir, err)
	}
	lock, err := datadir_Lock(vfs.Default, dataDir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	if err := checkNotApplied(cfg.stateDir(), index); err != nil {
		return err
	}
	store, err := logstore.OpenReadOnly(raftDir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	return overrideEntry(vfs.Default, dataDir, &logstore.ChecksumLog{LogStore: store}, index, timer)
}

func overrideEntry(fs vfs.FS, dir string, store raft.LogStore, index uint64, timer string) error {
	all, err := datadir_ReadOverrides(fs, dir)
	if err != nil {
		return err
	}
	var entry raft.Log
	if err := (datadir_OverriddenLog{store, all}).GetLog(index, &entry); errors.Is(err, raft.ErrLogNotFound) {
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
	if e := all.find(index, entry.Term); e != nil {
		e.Data = entry.Data
	} else {
		all.Entries = append(all.Entries, datadir_Override{index, entry.Term, entry.Data})
	}
	all.Format, all.Sum = overridesFormat, all.sum()
	content, err := json.Marshal(all)
	if err != nil {
		return err
	}
	return durable.WriteFile(fs, dir, datadir_OverridesFile, content)
}

// checkNotApplied fails if the state already contains the entry, because this node would then
// differ from those that skip it.
func checkNotApplied(stateDirectory string, index uint64) error {
	dir := &datadir_StateDir{FS: vfs.Default, Path: stateDirectory}
	now, err := dir.Current()
	if err != nil || now.Number == 0 {
		return err
	}
	applied, err := fsm.StoredIndex(vfs.Default, dir.Join(now.Name()))
	if err == nil && applied >= index {
		err = fmt.Errorf("%w %d, and its state is at %d: either all nodes skip an entry, or none", ErrEntryApplied, index, applied)
	}
	return err
}
