package replica

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/fanfold/fanfold/cluster/internal/datadir"
	"github.com/fanfold/fanfold/cluster/internal/diskguard"
	"github.com/fanfold/fanfold/cluster/internal/durable"
	"github.com/fanfold/fanfold/cluster/internal/exit"
	"github.com/fanfold/fanfold/fsm"
)

// RetireAfter is how long a replaced machine stays open for readers that still hold it. Only the
// most recent one does, so that a node that lags repeatedly does not accumulate open files and
// memory.
const RetireAfter = 5 * time.Second

// Install builds a state from a snapshot in a new directory, and makes it the current state. After
// an error, either nothing has changed or the process is stopping.
func (r *Replica) Install(from io.Reader, index, term uint64) error {
	before, err := r.dir.Current()
	if err != nil {
		return err
	}
	after := datadir.Current{Number: before.Number + 1, Installed: index}
	path := r.dir.Join(after.Name())
	next, err := r.build(path, from, index, term)
	if err == nil {
		if err = r.dir.PrepareCurrent(after); err != nil {
			err = errors.Join(err, next.Close())
		}
	}
	if err != nil {
		err = fmt.Errorf("cluster: rejected the snapshot at index %d; the state is unchanged: %w", index, err)
		return errors.Join(err, r.dir.FS.RemoveAll(path))
	}
	if err := r.dir.CommitCurrent(); err != nil { // it is unknown which state is current
		r.fail(exit.StateStore, fmt.Sprintf("activate the received state: %v", err))
		return errors.Join(err, next.Close())
	}
	r.mu.Lock()
	old := r.current
	r.current = next
	r.mu.Unlock()
	r.retire(old, r.dir.Join(before.Name()))
	r.logger.Info("the leader's state is installed", "index", index, "term", term)
	return nil
}

func (r *Replica) build(path string, from io.Reader, index, term uint64) (*fsm.Machine, error) {
	if err := r.dir.FS.RemoveAll(path); err != nil {
		return nil, err
	}
	next, w, err := fsm.Restore(r.disk, path, diskguard.NewSpaceGuard(r.dir.FS, r.dir.Path).Reader(from), r.options)
	if err != nil {
		return nil, err
	}
	if err := r.verify(next, w, index, term); err != nil {
		return nil, errors.Join(err, next.Close())
	}
	return next, nil
}

func (r *Replica) verify(next *fsm.Machine, w fsm.Witness, index, term uint64) error {
	if w.Index != index || w.Term != term {
		return fmt.Errorf("it was announced as index %d of term %d, but is index %d of term %d", index, term, w.Index, w.Term)
	}
	if ours, theirs := r.Machine().ClusterID(), next.ClusterID(); ours != "" && ours != theirs {
		return fmt.Errorf("it is from cluster %q, but this node belongs to %q", theirs, ours)
	}
	return durable.SyncDir(r.dir.FS, r.dir.Path)
}

// retire closes and removes a replaced machine after RetireAfter, or sooner if the next one is
// replaced or the replica is closed.
func (r *Replica) retire(old *fsm.Machine, path string) {
	close(r.replaced)
	next := make(chan struct{})
	r.replaced = next
	r.retired.Go(func() {
		select {
		case <-time.After(RetireAfter):
		case <-next:
		case <-r.closing:
		}
		if err := errors.Join(old.Close(), r.dir.FS.RemoveAll(path)); err != nil {
			r.logger.Warn("cannot remove the replaced state; will retry at the next start", "error", err)
		}
	})
}
