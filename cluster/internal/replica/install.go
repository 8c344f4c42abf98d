package replica

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/fanfold/fanfold/cluster/atomicfile"
	"github.com/fanfold/fanfold/cluster/internal/datadir"
	"github.com/fanfold/fanfold/cluster/internal/exit"
	"github.com/fanfold/fanfold/fsm"
)

// RetireAfter is how long a replaced machine stays open for readers that still hold it. Only the
// most recent one does, so that a node that lags repeatedly does not accumulate open files and
// memory.
const RetireAfter = 5 * time.Second

// Received is a complete and verified state from the leader. It has no effect until it is activated,
// and a restart removes it.
type Received struct {
	fsm.SnapshotMeta
	replica       *Replica
	machine       *fsm.Machine // nil once activated or discarded
	before, after datadir.Current
}

// Receive builds a state from a snapshot, in a directory beside the current one.
func (r *Replica) Receive(from io.Reader, index, term uint64) (*Received, error) {
	before, err := r.dir.Current()
	if err != nil {
		return nil, err
	}
	s := &Received{replica: r, before: before, after: datadir.Current{Installed: index}}
	if s.after.Number, err = r.dir.Next(before.Number, r.logger); err == nil {
		s.machine, s.SnapshotMeta, err = fsm.Restore(r.disk, s.path(), from, r.options)
	}
	if err == nil {
		err = r.verify(s.machine, s.SnapshotMeta, index, term)
	}
	if err != nil {
		s.Discard()
		return nil, fmt.Errorf("cluster: rejected the snapshot at index %d; the state is unchanged: %w", index, err)
	}
	return s, nil
}

func (s *Received) path() string { return s.replica.dir.Join(s.after.Name()) }

// Activate makes s the current state. After an error, either nothing has changed or the process is
// stopping.
func (s *Received) Activate() error {
	r, next := s.replica, s.machine
	if err := r.dir.PrepareCurrent(s.after); err != nil {
		return err
	}
	s.machine = nil
	if err := r.dir.CommitCurrent(); err != nil { // it is unknown which state is current
		r.fail(exit.StateStore, fmt.Sprintf("activate the received state: %v", err))
		return errors.Join(err, next.Close())
	}
	r.mu.Lock()
	old := r.current
	r.current = next
	r.mu.Unlock()
	r.retire(old, s.before.Number)
	r.logger.Info("the leader's state is installed", "index", s.Index, "term", s.Term)
	return nil
}

// Discard removes the state, unless it was activated. s may be nil.
func (s *Received) Discard() {
	if s == nil || s.machine == nil {
		return
	}
	if err := errors.Join(s.machine.Close(), s.replica.dir.Remove(s.after.Number, s.replica.logger)); err != nil {
		s.replica.logger.Warn("cannot remove the received state; will retry at the next start", "error", err)
	}
	s.machine = nil
}

func (r *Replica) verify(next *fsm.Machine, w fsm.SnapshotMeta, index, term uint64) error {
	if w.Index != index || w.Term != term {
		return fmt.Errorf("it was announced as index %d of term %d, but is index %d of term %d", index, term, w.Index, w.Term)
	}
	if ours, theirs := r.Machine().ClusterID(), next.ClusterID(); ours != "" && ours != theirs {
		return fmt.Errorf("it is from cluster %q, but this node belongs to %q", theirs, ours)
	}
	return atomicfile.SyncDir(r.dir.FS, r.dir.Path)
}

// retire closes and removes a replaced machine after RetireAfter, or sooner if the next one is
// replaced or the replica is closed.
func (r *Replica) retire(old *fsm.Machine, number uint64) {
	close(r.replaced)
	next := make(chan struct{})
	r.replaced = next
	r.retired.Go(func() {
		select {
		case <-time.After(RetireAfter):
		case <-next:
		case <-r.closing:
		}
		if err := errors.Join(old.Close(), r.dir.Remove(number, r.logger)); err != nil {
			r.logger.Warn("cannot remove the replaced state; will retry at the next start", "error", err)
		}
	})
}
