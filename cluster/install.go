package cluster

import (
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/fanfold/fanfold/cluster/internal/diskguard"
	"github.com/fanfold/fanfold/cluster/internal/durable"
	"github.com/fanfold/fanfold/fsm"
)

// retireAfter is how long a replaced machine stays open for readers that hold it. Only the last one does, so that
// a node which lags again and again does not collect open files and memory.
const retireAfter = 5 * time.Second

// install builds a state from a snapshot in a fresh directory and puts it in place of the current
// one. On an error nothing has changed.
func (r *replica) install(from io.Reader, index, term uint64) error {
	before, err := r.dir.current()
	if err != nil {
		return err
	}
	after := current{number: before.number + 1, installed: index}
	path := r.dir.join(after.name())
	next, err := r.build(path, from, index, term)
	if err == nil {
		if err = r.dir.prepare(after); err != nil {
			err = errors.Join(err, next.Close())
		}
	}
	if err != nil {
		return errors.Join(fmt.Errorf("cluster: rejected the snapshot at index %d; the state is unchanged: %w", index, err), r.dir.fs.RemoveAll(path))
	}
	if err := r.dir.commit(); err != nil { // which of the two is the current one, nobody knows
		r.fail(ExitStateStore, fmt.Sprintf("activate the received state: %v", err))
		return errors.Join(err, next.Close())
	}
	r.mu.Lock()
	old := r.current
	r.current = next
	r.mu.Unlock()
	r.retire(old, r.dir.join(before.name()))
	r.logger.Info("the leader's state is installed", "index", index, "term", term)
	return nil
}

func (r *replica) build(path string, from io.Reader, index, term uint64) (*fsm.Machine, error) {
	if err := r.dir.fs.RemoveAll(path); err != nil {
		return nil, err
	}
	next, w, err := fsm.Restore(r.disk, path, diskguard.NewSpaceGuard(r.dir.fs, r.dir.path).Reader(from), r.options)
	if err != nil {
		return nil, err
	}
	if err := r.fits(next, w, index, term); err != nil {
		return nil, errors.Join(err, next.Close())
	}
	return next, nil
}

func (r *replica) fits(next *fsm.Machine, w fsm.Witness, index, term uint64) error {
	if w.Index != index || w.Term != term {
		return fmt.Errorf("it was announced as index %d of term %d, but is index %d of term %d", index, term, w.Index, w.Term)
	}
	if ours, theirs := r.machine().ClusterID(), next.ClusterID(); ours != "" && ours != theirs {
		return fmt.Errorf("it is from cluster %q, but this node belongs to %q", theirs, ours)
	}
	return durable.SyncDir(r.dir.fs, r.dir.path)
}

func (r *replica) retire(old *fsm.Machine, path string) {
	close(r.replaced)
	next := make(chan struct{})
	r.replaced = next
	r.retired.Go(func() {
		select {
		case <-time.After(retireAfter):
		case <-next:
		case <-r.closing:
		}
		if err := errors.Join(old.Close(), r.dir.fs.RemoveAll(path)); err != nil {
			r.logger.Warn("cannot remove the replaced state; will retry at the next start", "error", err)
		}
	})
}
