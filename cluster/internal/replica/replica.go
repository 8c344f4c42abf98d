// Package replica connects a node's state machine to hashicorp/raft: it applies committed entries,
// and takes, sends and installs snapshots.
//
// Replica owns the fsm.Machine, and replaces it when a snapshot from the leader is installed.
// SnapshotStore presents the state on disk to Raft as the only snapshot. CatchUps retains the log
// for followers that are behind.
//
// After a failed write nothing more is applied, and the process stops. A crash during an
// installation leaves either the old state or the new one.
package replica

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/atomicfile"
	"github.com/fanfold/fanfold/cluster/internal/datadir"
	"github.com/fanfold/fanfold/cluster/internal/diskwatchdog"
	"github.com/fanfold/fanfold/cluster/internal/exit"
	"github.com/fanfold/fanfold/fsm"
)

// Replica is a node's copy of the state. It implements the applying and snapshotting of
// raft.BatchingFSM over an fsm.Machine. Raft calls ApplyBatch, Snapshot and Received.Activate from
// one goroutine; the other methods are safe for concurrent use.
//
// Raft's configuration entries arrive in ApplyBatch too, and are stored with their index, so that
// the flushed state is a complete snapshot. raft.ConfigurationStore, which lacks the term, is not
// needed.
type Replica struct {
	dir        *datadir.StateDir
	disk       vfs.FS // dir.FS under the watchdog, for the machine
	options    fsm.Options
	logger     *slog.Logger
	watch      *diskwatchdog.Watchdog
	fail       func(code int, reason string)
	applying   atomic.Pointer[[]*raft.Log] // entries being applied
	AfterApply func()                      // called after commands were applied; set it before Raft starts

	// SnapshotTooLarge is set from a snapshot for which the disk has no room until one is received.
	SnapshotTooLarge atomic.Bool

	mu      sync.RWMutex
	current *fsm.Machine
	broken  bool // a write failed, so nothing more is applied

	closing  chan struct{}
	replaced chan struct{}  // closed when the next state is installed
	retired  sync.WaitGroup // replaced machines that are waiting to be closed
}

// Open opens the current state in dir. The replica calls fail with an exit code when the process
// must stop.
func Open(dir *datadir.StateDir, options fsm.Options, logger *slog.Logger, watch *diskwatchdog.Watchdog,
	fail func(int, string)) (*Replica, error) {
	current, err := dir.Current()
	if err != nil {
		return nil, err
	}
	disk := watch.WatchFS(dir.StoreFS(), exit.StateStore)
	machine, err := fsm.Open(disk, dir.Join(current.Name()), options)
	if err != nil {
		return nil, err
	}
	if err := atomicfile.SyncDir(dir.FS, dir.Path); err != nil {
		return nil, errors.Join(err, machine.Close())
	}
	return &Replica{
		dir: dir, disk: disk, options: options, logger: logger, watch: watch, fail: fail, current: machine,
		closing: make(chan struct{}), replaced: make(chan struct{}),
	}, nil
}

// Current reads which state directory is in use, and at which index it was installed.
func (r *Replica) Current() (datadir.Current, error) { return r.dir.Current() }

// Machine returns the current state machine. Installing a snapshot replaces it, and the old one
// stays readable for up to RetireAfter.
func (r *Replica) Machine() *fsm.Machine {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.current
}

// ApplyBatch applies committed entries. The response to a command is its *fsm.Result, or an error
// if the write failed, in which case the process is stopping.
func (r *Replica) ApplyBatch(logs []*raft.Log) []any {
	responses := make([]any, len(logs))
	for from := 0; from < len(logs); {
		to := from
		for to < len(logs) && logs[to].Type == raft.LogCommand {
			to++
		}
		var err error
		if to > from {
			err = r.applyCommands(logs[from:to], responses[from:to])
			from = to
		} else {
			err = r.applyConfiguration(logs[from])
			from++
		}
		if err != nil {
			for i := range responses {
				responses[i] = err
			}
			return responses
		}
	}
	return responses
}

func (r *Replica) applyConfiguration(l *raft.Log) error {
	if l.Type != raft.LogConfiguration {
		return fmt.Errorf("cluster: log entry %d has type %v", l.Index, l.Type)
	}
	_, before := r.Machine().Configuration()
	store := func(m *fsm.Machine) error { return m.SetConfiguration(l.Index, l.Term, l.Data) }
	if err := r.write("store the configuration", store); err != nil {
		return err
	}
	if memberCount(l.Data) < memberCount(before) {
		return r.Flush() // a removal revokes the node's certificate, which a restart must not undo
	}
	return nil
}

func memberCount(configuration []byte) int {
	if len(configuration) == 0 {
		return 0
	}
	return len(raft.DecodeConfiguration(configuration).Servers)
}

// Snapshot copies nothing, because the state is the snapshot. Persist flushes it.
func (r *Replica) Snapshot() (raft.FSMSnapshot, error) {
	return &localSnapshot{replica: r, machine: r.Machine()}, nil
}

type localSnapshot struct {
	replica *Replica
	machine *fsm.Machine
}

// Persist makes the state durable. When it returns nil, Raft may compact the log.
// logstore.GuardedLog keeps any entries that the flush did not cover.
func (s *localSnapshot) Persist(to raft.SnapshotSink) error {
	k, ok := to.(*sink)
	if !ok {
		return fmt.Errorf("cluster: a snapshot for %T", to)
	}
	k.local = true
	if err := s.replica.Flush(); err != nil {
		return err
	}
	// After a success, Raft would replace the installed snapshot's index with this older one.
	if s.replica.Machine() != s.machine {
		return errors.New("cluster: a snapshot from the leader has replaced the state")
	}
	return nil
}

func (s *localSnapshot) Release() {}

// Flush makes everything that was applied durable. A failure stops the process.
func (r *Replica) Flush() error {
	return r.write("flush the state", func(m *fsm.Machine) error {
		_, err := m.Flush()
		return err
	})
}

// Close flushes and closes the state.
func (r *Replica) Close() error {
	close(r.closing)
	r.retired.Wait()
	m := r.Machine()
	defer r.watch.BeginLong("close the state", m.TableWrites, func() (int, string) {
		return exit.StateStore, "timed out closing the state: a read is still in progress"
	})()
	return m.Close()
}

func (r *Replica) applyCommands(logs []*raft.Log, responses []any) error {
	entries := make([]fsm.LogEntry, len(logs))
	for i, l := range logs {
		entries[i] = fsm.LogEntry{Index: l.Index, Term: l.Term, Data: l.Data}
	}
	r.applying.Store(&logs)
	defer r.applying.Store(nil)
	tokens := r.Machine().Tokens()
	var results []*fsm.Result
	err := r.write("apply to the state", func(m *fsm.Machine) (err error) {
		results, err = m.Apply(entries)
		return err
	})
	// A node that restarts serves the state of its last flush until it has a leader. That must not
	// bring back a revoked token, so a change of the tokens is durable before it is acknowledged.
	if err == nil && r.Machine().Tokens() != tokens {
		err = r.Flush()
	}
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
func (r *Replica) write(what string, do func(*fsm.Machine) error) error {
	r.mu.RLock()
	m, broken := r.current, r.broken
	r.mu.RUnlock()
	if broken {
		return fmt.Errorf("cluster: cannot %s: an earlier write to the state failed", what)
	}
	progress := func() uint64 {
		at := m.ApplyStatus()
		return at.Index + at.Progress + m.TableWrites()
	}
	defer r.watch.BeginLong(what, progress, func() (int, string) {
		end := r.exitAtEntry(m, exit.StateStore, fmt.Sprintf("took more than %v", r.watch.LongTimeout()))
		return end.Code, end.Reason
	})()
	err := func() (err error) {
		defer func() {
			if v := recover(); v != nil {
				stack := string(debug.Stack())
				diskwatchdog.BestEffort(func() { r.logger.Error("panic while applying a log entry", "panic", v, "stack", stack) })
				err = r.exitAtEntry(m, exit.Invariant, fmt.Sprintf("panicked (%v)", v))
			}
		}()
		return do(m)
	}()
	if err != nil {
		r.mu.Lock()
		r.broken = true
		r.mu.Unlock()
		if errors.Is(err, context.Canceled) { // the node is stopping, and has left an entry unapplied
			return err
		}
		end := &exit.Error{Code: fsm.ExitCode(err), Reason: fmt.Sprintf("%s: %v", what, err)}
		_ = errors.As(err, &end)
		r.fail(end.Code, end.Reason)
	}
	return err
}

// exitAtEntry builds the exit error for the entry being applied, and tells the operator how to skip
// it.
func (r *Replica) exitAtEntry(m *fsm.Machine, code int, what string) *exit.Error {
	at := m.ApplyStatus()
	var logs []*raft.Log
	if applying := r.applying.Load(); applying != nil {
		logs = *applying
	}
	i := slices.IndexFunc(logs, func(l *raft.Log) bool { return l.Index == at.Index })
	if i < 0 || at.Writing {
		return &exit.Error{Code: code, Reason: fmt.Sprintf("writing the changes of log entries up to %d %s", at.Index, what)}
	}
	kinds := fsm.Kinds(logs[i].Data)
	entry := strconv.FormatUint(at.Index, 10)
	arguments := entry
	if at.Firing || (kinds == "" && at.Timer != "") {
		kinds, arguments = "a timer", entry+" --timer "+at.Timer
	}
	return &exit.Error{Code: exit.Invariant, Reason: fmt.Sprintf("log entry %s (%s) %s. If it stops every node after every "+
		"restart, skip it: stop all nodes, and on each one, with its own data directory, run fanfold debug "+
		"skip --data %s %s (docs/operations.md)",
		entry, kinds, what, filepath.Dir(r.dir.Path), arguments)}
}
