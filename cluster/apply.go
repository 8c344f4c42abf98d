package cluster

import (
	"errors"
	"fmt"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strconv"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/internal/diskguard"
	"github.com/fanfold/fanfold/fsm"
)

func (r *replica_Replica) applyCommands(logs []*raft.Log, responses []any) error {
	entries := make([]fsm.LogEntry, len(logs))
	for i, l := range logs {
		entries[i] = fsm.LogEntry{Index: l.Index, Term: l.Term, Data: l.Data}
	}
	r.applying.Store(&logs)
	defer r.applying.Store(nil)
	var results []*fsm.Result
	err := r.write("apply to the state", func(m *fsm.Machine) (err error) {
		results, err = m.Apply(entries)
		return err
	})
	if err != nil {
		return err
	}
	for i, result := range results {
		responses[i] = result
	}
	if r.AfterApply != nil {
		r.AfterApply()
	}
	return nil
}

// write runs do to change the state. An error or a panic stops the process and prevents all later
// writes, and so does an entry that exceeds the watchdog's timeout. Each applied entry counts as
// progress, so a batch of any size may finish.
func (r *replica_Replica) write(what string, do func(*fsm.Machine) error) error {
	r.mu.RLock()
	m, broken := r.current, r.broken
	r.mu.RUnlock()
	if broken {
		return fmt.Errorf("cluster: cannot %s: an earlier write to the state failed", what)
	}
	progress := func() uint64 {
		at := m.Doing()
		return at.Index + at.Progress + m.TableWrites()
	}
	defer r.watch.BeginLong(what, progress, func() (int, string) {
		end := r.exitAtEntry(m, ExitStateStore, fmt.Sprintf("took more than %v", r.watch.LongTimeout()))
		return end.Code, end.Reason
	})()
	err := func() (err error) {
		defer func() {
			if v := recover(); v != nil {
				stack := string(debug.Stack())
				diskguard.BestEffort(func() { r.logger.Error("panic while applying a log entry", "panic", v, "stack", stack) })
				err = r.exitAtEntry(m, ExitInvariant, fmt.Sprintf("panicked (%v)", v))
			}
		}()
		return do(m)
	}()
	if err != nil {
		r.mu.Lock()
		r.broken = true
		r.mu.Unlock()
		end := &ExitError{Code: fsm.ExitCode(err), Reason: fmt.Sprintf("%s: %v", what, err)}
		_ = errors.As(err, &end)
		r.fail(end.Code, end.Reason)
	}
	return err
}

// exitAtEntry builds the exit error for the entry being applied, and tells the operator how to skip
// it.
func (r *replica_Replica) exitAtEntry(m *fsm.Machine, code int, what string) *ExitError {
	at := m.Doing()
	var logs []*raft.Log
	if now := r.applying.Load(); now != nil {
		logs = *now
	}
	i := slices.IndexFunc(logs, func(l *raft.Log) bool { return l.Index == at.Index })
	if i < 0 || at.Writing {
		return &ExitError{code, fmt.Sprintf("writing the changes of log entries up to %d %s", at.Index, what)}
	}
	kinds := fsm.Kinds(logs[i].Data)
	entry := strconv.FormatUint(at.Index, 10)
	way := entry
	if at.Firing || kinds == "" && at.Timer != "" {
		kinds, way = "a timer", entry+" --timer "+at.Timer
	}
	return &ExitError{ExitInvariant, fmt.Sprintf("log entry %s (%s) %s. If it stops every node after every "+
		"restart, skip it: stop all nodes, and on each one, with its own data directory, run fanfold debug "+
		"skip --data %s %s (docs/operations.md)",
		entry, kinds, what, filepath.Dir(r.dir.Path), way)}
}
