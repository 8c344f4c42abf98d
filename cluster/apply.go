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

func (r *replica) applyCommands(logs []*raft.Log, responses []any) error {
	entries := make([]fsm.LogEntry, len(logs))
	for i, l := range logs {
		entries[i] = fsm.LogEntry{Index: l.Index, Term: l.Term, Data: l.Data}
	}
	r.now.Store(&logs)
	defer r.now.Store(nil)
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
	if r.applied != nil {
		r.applied()
	}
	return nil
}

// write changes the state; an error or a panic ends the process, and nothing is written after it. So does an entry that is not applied in time: each
// one that is applied is progress, however many there are to be.
func (r *replica) write(what string, do func(*fsm.Machine) error) error {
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
		end := r.stuck(m, ExitStateStore, fmt.Sprintf("took more than %v", r.watch.LongTimeout()))
		return end.Code, end.Reason
	})()
	err := func() (err error) {
		defer func() {
			if v := recover(); v != nil {
				stack := string(debug.Stack())
				diskguard.BestEffort(func() { r.logger.Error("panic while applying a log entry", "panic", v, "stack", stack) })
				err = r.stuck(m, ExitInvariant, fmt.Sprintf("panicked (%v)", v))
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

// stuck is how the process ends at an entry, with the way out for a person.
func (r *replica) stuck(m *fsm.Machine, code int, what string) *ExitError {
	at := m.Doing()
	var logs []*raft.Log
	if now := r.now.Load(); now != nil {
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
		entry, kinds, what, filepath.Dir(r.dir.path), way)}
}
