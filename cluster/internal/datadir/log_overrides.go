package datadir

import (
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/atomicfile"
	"github.com/fanfold/fanfold/cluster/internal/exit"
)

// An entry that panics or never finishes does so on every node, and again after each restart. An
// operator then overrides it in the data directory of each stopped node. The log itself is
// unchanged, but every read of the entry, to apply it or to replicate it, returns the override. A
// lagging follower or a node that joins later therefore gets either the overridden entry or a
// snapshot in which that was applied.

// Override replaces the data of one log entry.
type Override struct {
	Index uint64 `json:"index"`
	Term  uint64 `json:"term"`
	Data  []byte `json:"data"`
}

// Overrides is the content of amended.json.
type Overrides struct {
	Format  int        `json:"format"`
	Entries []Override `json:"entries"`
	Sum     uint32     `json:"sum"` // checksum of Entries
}

const (
	// OverridesFile holds the Overrides.
	OverridesFile   = "amended.json"
	overridesFormat = 1
)

func (a *Overrides) sum() uint32 {
	content, _ := json.Marshal(a.Entries)
	return crc32.Checksum(content, castagnoli)
}

// ReadOverrides reads the overrides of a data directory. A missing file means none.
func ReadOverrides(fs vfs.FS, dir string) (*Overrides, error) {
	a := new(Overrides)
	content, err := atomicfile.ReadFile(fs, fs.PathJoin(dir, OverridesFile))
	if errors.Is(err, os.ErrNotExist) {
		return a, nil
	}
	if err == nil {
		if err = json.Unmarshal(content, a); err != nil {
			err = atomicfile.Corruptf("%v", err)
		}
	}
	switch {
	case err != nil:
		return nil, fmt.Errorf("cluster: %s in %s: %w", OverridesFile, dir, err)
	case a.Format > overridesFormat:
		return nil, &exit.Error{Code: exit.Version, Reason: fmt.Sprintf(
			"%s in %s has format %d; this binary supports up to %d", OverridesFile, dir, a.Format, overridesFormat)}
	case a.Sum != a.sum():
		return nil, fmt.Errorf("cluster: %s in %s: %w", OverridesFile, dir, atomicfile.Corruptf("checksum mismatch"))
	}
	return a, nil
}

func (a *Overrides) find(index, term uint64) *Override {
	for i := range a.Entries {
		if e := &a.Entries[i]; e.Index == index && e.Term == term {
			return e
		}
	}
	return nil
}

// Write overrides an entry, in addition to the existing overrides, and durably saves all in dir.
func (a *Overrides) Write(fs vfs.FS, dir string, o Override) error {
	if e := a.find(o.Index, o.Term); e != nil {
		e.Data = o.Data
	} else {
		a.Entries = append(a.Entries, o)
	}
	a.Format, a.Sum = overridesFormat, a.sum()
	content, err := json.Marshal(a)
	if err != nil {
		return err
	}
	return atomicfile.WriteFile(fs, dir, OverridesFile, content)
}

// OverriddenLog is a log store whose reads return overridden entries in place of the stored ones.
type OverriddenLog struct {
	raft.LogStore
	*Overrides
}

// GetLog implements raft.LogStore.
func (l OverriddenLog) GetLog(index uint64, log *raft.Log) error {
	err := l.LogStore.GetLog(index, log)
	if err == nil && len(l.Entries) > 0 {
		if e := l.find(index, log.Term); e != nil {
			log.Data = e.Data
		}
	}
	return err
}
