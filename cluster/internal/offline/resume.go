package offline

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/internal/datadir"
	"github.com/fanfold/fanfold/cluster/internal/logstore"
	"github.com/fanfold/fanfold/cluster/internal/wal"
	"github.com/fanfold/fanfold/cluster/statusview"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// ErrSeveralMembers is returned by Resume for a node that is not its cluster's only member.
var ErrSeveralMembers = errors.New("the node is not the only member of its cluster")

// Resume ends the pause of a stopped node that is its cluster's only member, if confirm returns nil.
// It does nothing if the cluster is not paused, which confirm is told too.
//
// It appends the command to the log, as a leader would. Changing the state instead would hide the
// change from a continuous backup, which replays the log. The node commits the entry when it starts.
func Resume(
	ctx context.Context, dataDir string, logger *slog.Logger, confirm func(*apiv1.ResumeClusterResponse) error,
) (err error) {
	node := stoppedNode{dataDir: dataDir, logger: logger}
	if err := datadir.CheckFinished(vfs.Default, dataDir); err != nil {
		return err
	}
	if _, err := node.inspect(); err != nil { // before the lock creates a file in some other directory
		return err
	}
	lock, err := datadir.Lock(vfs.Default, dataDir)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	entry, pending, err := node.planResume(ctx)
	if err != nil {
		return err
	}
	if err := confirm(pending); err != nil || !pending.GetPaused() {
		return err
	}
	logs, err := logstore.Open(node.raftDir(), logstore.WAL, vfs.Default, wal.Options{})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, logs.Close()) }()
	log := &logstore.ChecksumLog{LogStore: logs.Log}
	last, err := log.LastIndex()
	if err != nil {
		return err
	}
	if last >= entry.Index { // Raft's own entries follow the last one that the state knows
		var previous raft.Log
		if err := log.GetLog(last, &previous); err != nil {
			return err
		}
		entry.Index = last + 1
		entry.Term = previous.Term
	}
	return log.StoreLog(entry)
}

// planResume applies the whole log to a copy of the state, and returns the entry that resumes it.
// The original must stay as it is: if there are other members, the log's end may never be committed.
func (s *stoppedNode) planResume(ctx context.Context) (_ *raft.Log, _ *apiv1.ResumeClusterResponse, err error) {
	states, err := s.inspect()
	if err != nil {
		return nil, nil, err
	}
	copied, err := os.MkdirTemp("", "fanfold-resume")
	if err != nil {
		return nil, nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(copied)) }()
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	machine, err := s.openCopy(states[0], copied, func(_ int, reason string) { fail(errors.New(reason)) })
	if err != nil {
		return nil, nil, err
	}
	defer func() { err = errors.Join(err, machine.Close()) }()
	lost, err := s.applyLog(ctx, machine)
	if err := errors.Join(lost, err, context.Cause(ctx)); err != nil {
		return nil, nil, err
	}
	pending, err := statusview.PreviewResume(ctx, machine, time.Now())
	if err != nil || !pending.GetPaused() {
		return nil, pending, err
	}
	at, err := machine.Flush()
	if err != nil {
		return nil, nil, err
	}
	if members := raft.DecodeConfiguration(at.Configuration).Servers; len(members) != 1 {
		return nil, nil, fmt.Errorf("%s: %w", s.dataDir, ErrSeveralMembers)
	}
	// An entry without a time leaves both clocks as they are, so retention's day begins with the node.
	data, err := fsm.AppendCommand(fsm.AppendHeader(nil, 0), fsm.ResumeCluster())
	entry := &raft.Log{Index: at.Index + 1, Term: at.Term, Type: raft.LogCommand, Data: data, AppendedAt: time.Now()}
	return entry, pending, err
}
