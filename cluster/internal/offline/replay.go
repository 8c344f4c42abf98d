package offline

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/internal/datadir"
	"github.com/fanfold/fanfold/cluster/internal/logstore"
	"github.com/fanfold/fanfold/fsm"
)

// Replay is the result of replaying a log into an empty machine.
type Replay struct {
	First, Last uint64 // indexes of the log
	Commands    int    // entries that carry commands
	Hashes      []fsm.HashResult
}

// ReplayLog replays the log of a stopped node into an empty state machine in memory, and reports
// the state hash at every HashState command. It checks determinism (guarantee 11): the same index
// gives the same hash on every replica and from an empty state. It does not read the node's state,
// and changes nothing.
//
// The log must start at index 1; TrailingLogs decides how much of it a node keeps. The last entries
// may never have been committed, but a hash that a node has reported is always of a committed
// entry.
func ReplayLog(ctx context.Context, dataDir string, logger *slog.Logger) (*Replay, error) {
	r := &Replay{}
	machine, err := fsm.Open(vfs.NewMem(), "replay", fsm.Options{
		Logger: logger,
		OnHash: func(h fsm.HashResult) { r.Hashes = append(r.Hashes, h) },
	})
	if err != nil {
		return nil, err
	}
	err = WalkLog(ctx, dataDir, func(e LogRecord) error {
		if e.Index == 1 {
			r.First = 1
		} else if r.First == 0 {
			return fmt.Errorf("cluster: the log starts at index %d because earlier entries were compacted, so it cannot "+
				"be replayed from an empty state", e.Index)
		}
		r.Last = e.Index
		if e.Command {
			r.Commands++
		}
		_, err := e.Apply(machine)
		return err
	})
	return r, errors.Join(err, machine.Close())
}

// LogRecord is an entry of a node's log: commands for the state machine, a Raft configuration, or
// an entry internal to Raft.
type LogRecord struct {
	Index, Term   uint64
	AppendedAt    time.Time `json:",omitzero"` // when its leader appended it
	Command       bool
	Configuration bool
	Data          []byte // for a command, the input of fsm.DecodeEntry
}

// Apply applies the record to a machine that has applied all earlier ones. The result is nil unless
// the record is a command.
func (e LogRecord) Apply(m *fsm.Machine) (*fsm.Result, error) {
	switch {
	case e.Command:
		results, err := m.Apply([]fsm.LogEntry{{Index: e.Index, Term: e.Term, Data: e.Data}})
		if err != nil {
			return nil, fmt.Errorf("cluster: replay entry %d: %w", e.Index, err)
		}
		return results[0], nil
	case e.Configuration:
		return nil, m.SetConfiguration(e.Index, e.Term, e.Data)
	}
	return nil, nil
}

// WalkLog calls visit for every entry in the log of a stopped node, in order, until it returns an
// error. Entries at the end may never have been committed. Nothing is changed.
func WalkLog(ctx context.Context, dataDir string, visit func(LogRecord) error) error {
	path := filepath.Join(dataDir, datadir.RaftSubdir)
	if _, err := os.Stat(filepath.Join(path, logstore.StableFile)); err != nil {
		return fmt.Errorf("cluster: %s is not a node's data directory: %w", dataDir, err)
	}
	lock, err := datadir.LockToRead(dataDir)
	if err != nil {
		return err
	}
	overrides, err := datadir.ReadOverrides(vfs.Default, dataDir)
	if err != nil {
		return errors.Join(err, lock.Close())
	}
	store, err := logstore.OpenReadOnly(path)
	if err != nil {
		return errors.Join(err, lock.Close())
	}
	log := datadir.OverriddenLog{LogStore: &logstore.ChecksumLog{LogStore: store}, Overrides: overrides}
	return errors.Join(walk(ctx, log, visit), store.Close(), lock.Close())
}

func walk(ctx context.Context, log raft.LogStore, visit func(LogRecord) error) error {
	first, err := log.FirstIndex()
	if err != nil {
		return err
	}
	last, err := log.LastIndex()
	if err != nil {
		return err
	}
	for index := max(first, 1); index <= last; index++ {
		var entry raft.Log
		if err := log.GetLog(index, &entry); err != nil {
			return fmt.Errorf("cluster: log entry %d: %w", index, err)
		}
		if err := errors.Join(visit(recordOf(&entry)), ctx.Err()); err != nil {
			return err
		}
	}
	return nil
}

func recordOf(entry *raft.Log) LogRecord {
	return LogRecord{
		Index: entry.Index, Term: entry.Term, AppendedAt: entry.AppendedAt, Data: entry.Data,
		Command: entry.Type == raft.LogCommand, Configuration: entry.Type == raft.LogConfiguration,
	}
}
