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

// An entry that panics or never ends does so on every node, and again after each start. A person amends it then, in the data directory of each stopped
// node. The log stays as it is: what is read from it, to be applied or to be sent to a node that lacks it, is the amended entry. So a follower that was
// behind, and a node that joins later, get it amended, or a state in which it was applied so.

// amendment is an entry of the log as a person has changed it.
type amendment struct {
	Index uint64 `json:"index"`
	Term  uint64 `json:"term"`
	Data  []byte `json:"data"`
}

type amendments struct {
	Format  int         `json:"format"`
	Entries []amendment `json:"entries"`
	Sum     uint32      `json:"sum"` // over the entries
}

const (
	amendedFile   = "amended.json"
	amendedFormat = 1
)

func (a *amendments) sum() uint32 {
	content, _ := json.Marshal(a.Entries)
	return crc32.Checksum(content, castagnoli)
}

func readAmendments(fs vfs.FS, dir string) (*amendments, error) {
	a := new(amendments)
	content, err := durable.ReadFile(fs, fs.PathJoin(dir, amendedFile))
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
		return nil, fmt.Errorf("cluster: %s in %s: %w", amendedFile, dir, err)
	case a.Format > amendedFormat:
		return nil, &ExitError{Code: ExitVersion, Reason: fmt.Sprintf("%s in %s has format %d; this binary supports up to %d", amendedFile, dir, a.Format, amendedFormat)}
	case a.Sum != a.sum():
		return nil, fmt.Errorf("cluster: %s in %s: %w", amendedFile, dir, durable.Corruptf("checksum mismatch"))
	}
	return a, nil
}

func (a *amendments) find(index, term uint64) *amendment {
	for i := range a.Entries {
		if e := &a.Entries[i]; e.Index == index && e.Term == term {
			return e
		}
	}
	return nil
}

// amendedLog is a log with amendments.
type amendedLog struct {
	raft.LogStore
	*amendments
}

func (l amendedLog) GetLog(index uint64, log *raft.Log) error {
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

// SkipEntry makes a stopped node go on without an entry of its log: without its commands or, when a timer is named as the node's last words name
// it, without what that timer does. It has to be done on every node that has the entry, before one of them is started. To repeat it is safe.
func SkipEntry(dataDir string, index uint64, timer string) (err error) {
	cfg := Config{DataDir: dataDir, FS: vfs.Default}
	raftDir := cfg.raftDir()
	if _, err := os.Stat(filepath.Join(raftDir, logstore.StableFile)); err != nil {
		return fmt.Errorf("cluster: %s is not a node's data directory: %w", dataDir, err)
	}
	lock, err := lockDataDir(vfs.Default, dataDir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	if err := unapplied(cfg.stateDir(), index); err != nil {
		return err
	}
	store, err := logstore.OpenReadOnly(raftDir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	return amendEntry(vfs.Default, dataDir, &logstore.ChecksumLog{LogStore: store}, index, timer)
}

func amendEntry(fs vfs.FS, dir string, store raft.LogStore, index uint64, timer string) error {
	all, err := readAmendments(fs, dir)
	if err != nil {
		return err
	}
	var entry raft.Log
	if err := (amendedLog{store, all}).GetLog(index, &entry); errors.Is(err, raft.ErrLogNotFound) {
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
		all.Entries = append(all.Entries, amendment{index, entry.Term, entry.Data})
	}
	all.Format, all.Sum = amendedFormat, all.sum()
	content, err := json.Marshal(all)
	if err != nil {
		return err
	}
	return durable.WriteFile(fs, dir, amendedFile, content)
}

// unapplied makes sure that the state does not have the entry: this node would differ from those that go on without it.
func unapplied(stateDirectory string, index uint64) error {
	dir := &stateDir{fs: vfs.Default, path: stateDirectory}
	now, err := dir.current()
	if err != nil || now.number == 0 {
		return err
	}
	applied, err := fsm.StoredIndex(vfs.Default, dir.join(now.name()))
	if err == nil && applied >= index {
		err = fmt.Errorf("%w %d, and its state is at %d: either all nodes skip an entry, or none", ErrEntryApplied, index, applied)
	}
	return err
}
