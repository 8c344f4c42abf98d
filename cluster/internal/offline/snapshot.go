package offline

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/atomicfile"
	"github.com/fanfold/fanfold/cluster/internal/datadir"
	"github.com/fanfold/fanfold/cluster/internal/exit"
	"github.com/fanfold/fanfold/cluster/internal/logstore"
	"github.com/fanfold/fanfold/cluster/internal/replica"
	"github.com/fanfold/fanfold/fsm"
)

// ErrIncomplete reports that SnapshotOfDisk has written a valid snapshot, but could not apply the
// whole log to it. Writes that the node acknowledged later are not included.
var ErrIncomplete = errors.New("the node's data is incomplete")

// SnapshotOfDisk writes a snapshot of a stopped node's state with its whole log applied, including
// the last entries, which may never have been committed. It needs no write access to the node's
// data, and works on a temporary copy of the state in scratch.
//
// It ignores damage to anything that it does not need. If entries after the state are lost, it
// writes what precedes them, and returns that position and ErrIncomplete. If no state can be read
// or rebuilt, it returns an exit.Error with exit.Corruption.
func SnapshotOfDisk(
	ctx context.Context, dataDir, scratch string, logger *slog.Logger, to io.Writer,
) (fsm.SnapshotMeta, error) {
	if err := os.MkdirAll(scratch, 0o700); err != nil {
		return fsm.SnapshotMeta{}, err
	}
	lock, err := datadir.LockToRead(dataDir)
	if err != nil {
		return fsm.SnapshotMeta{}, err
	}
	defer lock.Close()
	if err := datadir.CheckFinished(vfs.Default, dataDir); err != nil {
		return fsm.SnapshotMeta{}, err
	}
	node := stoppedNode{dataDir: dataDir, logger: logger, scratch: scratch}
	states, err := node.inspect()
	if err != nil {
		return fsm.SnapshotMeta{}, err
	}
	var damage error
	for _, state := range states {
		w, err := node.snapshot(ctx, state, to)
		if !errors.Is(err, errUnusableState) {
			return w, err
		}
		damage = cmp.Or(damage, err)
	}
	reason := fmt.Sprintf("the state in %s is damaged, and the log cannot rebuild it: %v; keep the directory, and "+
		"use another node's disk or restore an earlier backup", dataDir, damage)
	return fsm.SnapshotMeta{}, exit.Mark(errors.New(reason), &exit.Error{Code: exit.Corruption, Reason: reason})
}

// errUnusableState marks a state of which nothing was written, so that another one can be tried.
var errUnusableState = errors.New("the state is unusable")

// stoppedNode is a locked data directory, any file of which may be damaged or missing.
type stoppedNode struct {
	dataDir string
	logger  *slog.Logger
	scratch string

	states    datadir.StateDir
	cluster   string // from node.json; "" if unknown
	installed uint64 // from CURRENT; 0 if unknown
}

func (s *stoppedNode) raftDir() string { return filepath.Join(s.dataDir, datadir.RaftSubdir) }

// inspect returns the states to which the log might apply, best first. The last is the empty state,
// with number 0, which is enough for a log that was never compacted.
func (s *stoppedNode) inspect() ([]datadir.Current, error) {
	who, known, err := datadir.ReadIdentity(vfs.Default, s.dataDir)
	if err != nil && !errors.Is(err, atomicfile.ErrCorrupt) {
		return nil, err
	}
	s.cluster = who.Cluster
	s.states = datadir.StateDir{FS: vfs.Default, Path: filepath.Join(s.dataDir, datadir.StateSubdir)}
	current, err := s.states.Current()
	if err != nil && !errors.Is(err, atomicfile.ErrCorrupt) {
		return nil, err
	}
	s.installed = current.Installed
	_, err = os.Stat(filepath.Join(s.raftDir(), logstore.StableFile))
	if err != nil && !known && current.Number == 0 {
		return nil, fmt.Errorf("%s is not a node's data directory: it has no %s", s.dataDir, datadir.IdentityFile)
	}
	var states []datadir.Current
	if current.Number != 0 {
		states = append(states, current)
	}
	numbers, err := s.states.States()
	for _, number := range slices.Backward(numbers) {
		if number != current.Number {
			states = append(states, datadir.Current{Number: number})
		}
	}
	return append(states, datadir.Current{}), err
}

// snapshot applies the log to a copy of a state, and writes the result.
func (s *stoppedNode) snapshot(ctx context.Context, state datadir.Current, to io.Writer) (w fsm.SnapshotMeta, err error) {
	copied, err := os.MkdirTemp(s.scratch, "state")
	if err != nil {
		return w, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(copied)) }()
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	machine, err := s.openCopy(state, copied, func(_ int, reason string) { fail(errors.New(reason)) })
	if err != nil {
		if err = replica.ClassifyOpenError(err); errors.Is(err, atomicfile.ErrCorrupt) {
			return w, exit.Mark(err, errUnusableState)
		}
		return w, err
	}
	defer func() { err = errors.Join(err, machine.Close()) }()
	lost, err := s.applyLog(ctx, machine)
	switch {
	case err != nil:
		return w, cmp.Or(context.Cause(ctx), err)
	case errors.Is(lost, os.ErrPermission), errors.As(lost, new(*exit.Error)):
		return w, lost // another user or a newer binary can read it
	case lost != nil && machine.ClusterID() == "":
		return w, exit.Mark(lost, errUnusableState)
	}
	if w, err = machine.WriteSnapshot(to); err != nil || lost == nil {
		return w, err
	}
	return w, fmt.Errorf("%w after entry %d: %w", ErrIncomplete, w.Index, lost)
}

// openCopy opens a copy of a state in dir. Pebble writes to a directory that it opens, and the
// original may be on the last surviving disk.
func (s *stoppedNode) openCopy(state datadir.Current, dir string, onFatal func(int, string)) (*fsm.Machine, error) {
	if state.Number != 0 {
		if err := s.states.CopyState(state, dir); err != nil {
			return nil, err
		}
	}
	machine, err := fsm.Open(s.states.StoreFS(), dir, fsm.Options{Logger: s.logger, OnFatal: onFatal})
	if err != nil {
		return nil, err
	}
	if id := machine.ClusterID(); id != "" && s.cluster != "" && id != s.cluster {
		err = fmt.Errorf("the state is from cluster %s, but %s names cluster %s", id, datadir.IdentityFile, s.cluster)
	} else {
		_, err = machine.WriteSnapshot(io.Discard) // finds a damaged table before any output is written
	}
	if err != nil {
		_ = machine.Close() // it would repeat the error
		return nil, err
	}
	return machine, nil
}

// applyLog applies the entries that follow the machine's state. lost says why it could not reach
// the end of what the node had stored.
func (s *stoppedNode) applyLog(ctx context.Context, machine *fsm.Machine) (lost, err error) {
	overrides, lost := datadir.ReadOverrides(vfs.Default, s.dataDir)
	if lost != nil {
		return lost, nil
	}
	applied, term := machine.Applied()
	store, damage := logstore.Salvage(s.raftDir(), applied)
	if store == nil {
		return damage, nil
	}
	defer func() { err = errors.Join(err, store.Close()) }()
	log := datadir.OverriddenLog{LogStore: &logstore.ChecksumLog{LogStore: store}, Overrides: overrides}
	last, lost := s.lastToApply(log, applied, term)
	for index := applied + 1; index <= last; index++ {
		var entry raft.Log
		if err := log.GetLog(index, &entry); err != nil {
			return err, nil
		}
		if entry.Term < term {
			break // left over from before an installed snapshot
		}
		_, err := recordOf(&entry).Apply(machine)
		if err = errors.Join(err, ctx.Err()); err != nil {
			return nil, err
		}
	}
	return cmp.Or(damage, lost), nil
}

// lastToApply returns the index up to which the log continues a state, and an error if the node
// must have had more.
func (s *stoppedNode) lastToApply(log raft.LogStore, applied, term uint64) (last uint64, lost error) {
	first, firstErr := log.FirstIndex()
	last, lastErr := log.LastIndex()
	if err := cmp.Or(firstErr, lastErr); err != nil {
		return 0, err
	}
	var entry raft.Log
	conflicts := log.GetLog(applied, &entry) == nil && entry.Term != term
	switch {
	case first > applied+1:
		return 0, fmt.Errorf("the log has entries %d to %d, but the state ends at %d", first, last, applied)
	case max(applied, last) < s.installed:
		return last, fmt.Errorf("the snapshot that was installed at entry %d is lost", s.installed)
	case last > 0 && last >= applied && !conflicts:
		return last, nil
	case applied == 0 || applied != s.installed:
		return 0, errors.New("the log is missing, or lacks the state's last entry")
	}
	// No entry has followed the installed snapshot, unless the log was lost with the votes.
	if voted, err := logstore.HasVotes(s.raftDir()); !voted {
		return 0, cmp.Or(err, errors.New("the log and the votes are missing"))
	}
	return 0, nil
}
