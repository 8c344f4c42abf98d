package cluster

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/internal/diskguard"
	"github.com/fanfold/fanfold/cluster/internal/durable"
	"github.com/fanfold/fanfold/fsm"
)

// replica is this node's copy of the state: raft.BatchingFSM over an fsm.Machine. Raft calls
// ApplyBatch, Snapshot and Restore from one goroutine; the other methods are safe from any.
//
// Raft's configuration entries arrive in ApplyBatch too and are stored with their index, so that the
// flushed state is a complete snapshot (raft.ConfigurationStore, which has no term, is not needed).
type replica struct {
	dir     *stateDir
	disk    vfs.FS // for the machine
	options fsm.Options
	logger  *slog.Logger
	watch   *diskguard.Watchdog
	fail    func(code int, reason string)
	now     atomic.Pointer[[]*raft.Log] // are being applied
	applied func()                      // called after commands were applied

	mu      sync.RWMutex
	current *fsm.Machine
	broken  bool // a write failed: nothing is applied any more

	closing  chan struct{}
	replaced chan struct{}  // closed when the next state is installed
	retired  sync.WaitGroup // machines that were replaced and are closed after a while
}

func openReplica(dir *stateDir, options fsm.Options, logger *slog.Logger, watch *diskguard.Watchdog, fail func(int, string)) (*replica, error) {
	now, err := dir.current()
	if err != nil {
		return nil, err
	}
	disk := watch.WatchFS(dir.fs, ExitStateStore)
	machine, err := fsm.Open(disk, dir.join(now.name()), options)
	if err != nil {
		return nil, err
	}
	if err := durable.SyncDir(dir.fs, dir.path); err != nil {
		return nil, errors.Join(err, machine.Close())
	}
	return &replica{dir: dir, disk: disk, options: options, logger: logger, watch: watch, fail: fail, current: machine,
		closing: make(chan struct{}), replaced: make(chan struct{})}, nil
}

// machine returns the state machine in use. It is replaced when a snapshot is installed; the old one
// stays readable for retireAfter.
func (r *replica) machine() *fsm.Machine {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.current
}

// ApplyBatch applies committed entries. The response of a command is its *fsm.Result, or an error
// when this node's disk failed; then the process is ending.
func (r *replica) ApplyBatch(logs []*raft.Log) []any {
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

func (r *replica) applyConfiguration(l *raft.Log) error {
	if l.Type != raft.LogConfiguration {
		return fmt.Errorf("cluster: log entry %d has type %v", l.Index, l.Type)
	}
	return r.write("store the configuration", func(m *fsm.Machine) error { return m.SetConfiguration(l.Index, l.Term, l.Data) })
}

// Snapshot costs nothing: the state is the snapshot. Persist flushes it.
func (r *replica) Snapshot() (raft.FSMSnapshot, error) {
	return &localSnapshot{replica: r, of: r.machine()}, nil
}

type localSnapshot struct {
	replica *replica
	of      *fsm.Machine
}

// Persist makes the state durable. When it returns nil, Raft may cut the log (logstore.GuardedLog sees to it
// that the log keeps what the flush did not reach).
func (s *localSnapshot) Persist(to raft.SnapshotSink) error {
	k, ok := to.(*sink)
	if !ok {
		return fmt.Errorf("cluster: a snapshot for %T", to)
	}
	k.local = true
	if s.replica.machine() != s.of {
		return errors.New("cluster: a snapshot from the leader has replaced the state")
	}
	return s.replica.flush()
}

func (s *localSnapshot) Release() {}

func (r *replica) flush() error {
	return r.write("flush the state", func(m *fsm.Machine) error {
		_, err := m.Flush()
		return err
	})
}

// writeSnapshot writes the whole state as it is now.
func (r *replica) writeSnapshot(w io.Writer) (fsm.Witness, error) {
	return r.machine().WriteSnapshot(w)
}

// Close flushes and closes the state.
func (r *replica) Close() error {
	close(r.closing)
	r.retired.Wait()
	m := r.machine()
	defer r.watch.BeginLong("close the state", m.TableWrites, func() (int, string) {
		return ExitStateStore, "timed out closing the state: a read is still in progress"
	})()
	return m.Close()
}
