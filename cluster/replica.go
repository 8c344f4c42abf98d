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

// Replica is a node's copy of the state. It implements the applying and snapshotting of
// raft.BatchingFSM over an fsm.Machine. Raft calls ApplyBatch, Snapshot and Install from one
// goroutine; the other methods are safe for concurrent use.
//
// Raft's configuration entries arrive in ApplyBatch too, and are stored with their index, so that
// the flushed state is a complete snapshot. raft.ConfigurationStore, which lacks the term, is not
// needed.
type replica_Replica struct {
	dir        *datadir_StateDir
	disk       vfs.FS // dir.FS under the watchdog, for the machine
	options    fsm.Options
	logger     *slog.Logger
	watch      *diskguard.Watchdog
	fail       func(code int, reason string)
	applying   atomic.Pointer[[]*raft.Log] // entries being applied
	AfterApply func()                      // called after commands were applied; set it before Raft starts

	mu      sync.RWMutex
	current *fsm.Machine
	broken  bool // a write failed, so nothing more is applied

	closing  chan struct{}
	replaced chan struct{}  // closed when the next state is installed
	retired  sync.WaitGroup // replaced machines that are waiting to be closed
}

// Open opens the current state in dir. The replica calls fail with an exit code when the process
// must stop.
func replica_Open(dir *datadir_StateDir, options fsm.Options, logger *slog.Logger, watch *diskguard.Watchdog, fail func(int, string)) (*replica_Replica, error) {
	now, err := dir.Current()
	if err != nil {
		return nil, err
	}
	disk := watch.WatchFS(dir.FS, ExitStateStore)
	machine, err := fsm.Open(disk, dir.Join(now.Name()), options)
	if err != nil {
		return nil, err
	}
	if err := durable.SyncDir(dir.FS, dir.Path); err != nil {
		return nil, errors.Join(err, machine.Close())
	}
	return &replica_Replica{dir: dir, disk: disk, options: options, logger: logger, watch: watch, fail: fail, current: machine,
		closing: make(chan struct{}), replaced: make(chan struct{})}, nil
}

// Machine returns the current state machine. Installing a snapshot replaces it, and the old one
// stays readable for up to RetireAfter.
func (r *replica_Replica) Machine() *fsm.Machine {
	r.mu.RLock()
	defer r.mu.RUnlock()
	return r.current
}

// ApplyBatch applies committed entries. The response to a command is its *fsm.Result, or an error
// if the write failed, in which case the process is stopping.
func (r *replica_Replica) ApplyBatch(logs []*raft.Log) []any {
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

func (r *replica_Replica) applyConfiguration(l *raft.Log) error {
	if l.Type != raft.LogConfiguration {
		return fmt.Errorf("cluster: log entry %d has type %v", l.Index, l.Type)
	}
	return r.write("store the configuration", func(m *fsm.Machine) error { return m.SetConfiguration(l.Index, l.Term, l.Data) })
}

// Snapshot copies nothing, because the state is the snapshot. Persist flushes it.
func (r *replica_Replica) Snapshot() (raft.FSMSnapshot, error) {
	return &localSnapshot{replica: r, machine: r.Machine()}, nil
}

type localSnapshot struct {
	replica *replica_Replica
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
	if s.replica.Machine() != s.machine {
		return errors.New("cluster: a snapshot from the leader has replaced the state")
	}
	return s.replica.flush()
}

func (s *localSnapshot) Release() {}

func (r *replica_Replica) flush() error {
	return r.write("flush the state", func(m *fsm.Machine) error {
		_, err := m.Flush()
		return err
	})
}

func (r *replica_Replica) writeSnapshot(w io.Writer) (fsm.Witness, error) {
	return r.Machine().WriteSnapshot(w)
}

// Close flushes and closes the state.
func (r *replica_Replica) Close() error {
	close(r.closing)
	r.retired.Wait()
	m := r.Machine()
	defer r.watch.BeginLong("close the state", m.TableWrites, func() (int, string) {
		return ExitStateStore, "timed out closing the state: a read is still in progress"
	})()
	return m.Close()
}
