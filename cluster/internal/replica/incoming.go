package replica

import (
	"errors"
	"io"
	"syscall"

	"github.com/fanfold/fanfold/cluster/internal/diskwatchdog"
)

// sink builds a state from the leader's snapshot as the bytes arrive.
type sink struct {
	store       *SnapshotStore
	index, term uint64
	space       diskwatchdog.SpaceGuard
	local       bool // the state was flushed, and no bytes are written

	to    *io.PipeWriter // nil before the first write
	built chan struct{}
	state *Received // valid after built, like err
	err   error
}

func (k *sink) ID() string {
	if k.local {
		return stateSnapshot
	}
	return receivedSnapshot
}

func (k *sink) Write(p []byte) (int, error) {
	if err := k.space.Use(len(p)); err != nil {
		return 0, k.report(err)
	}
	if k.to == nil {
		k.store.TakeReceived().Discard() // it has the directory of the next state
		from, to := io.Pipe()
		k.to, k.built = to, make(chan struct{})
		go func() {
			defer close(k.built)
			k.state, k.err = k.store.replica.Receive(from, k.index, k.term)
			from.CloseWithError(k.err)
		}()
	}
	n, err := k.to.Write(p)
	return n, k.report(err)
}

func (k *sink) Close() error {
	if k.local {
		return nil
	}
	if k.to == nil {
		return errors.New("cluster: an empty snapshot was received")
	}
	_ = k.to.Close()
	<-k.built
	k.store.received.Store(k.state)
	if k.err == nil {
		k.store.replica.SnapshotTooLarge.Store(false)
	}
	return k.report(k.err)
}

func (k *sink) Cancel() error {
	if k.to != nil {
		_ = k.to.Close()
		<-k.built
		k.state.Discard()
	}
	return nil
}

// report logs why a snapshot is rejected, and returns err.
//
// The node never deletes its own state to make room: it would go on voting without the entries that
// it has acknowledged. A node that starts with an empty directory rejoins as a new member instead.
func (k *sink) report(err error) error {
	switch r := k.store.replica; {
	case errors.Is(err, syscall.ENOSPC):
		r.SnapshotTooLarge.Store(true)
		r.logger.Error("snapshot rejected: the disk has no room for the leader's state beside this node's own. Make "+
			"room, or stop this node and, only if the others still have a leader, empty its data directory and "+
			"start it with --peers or --join", "error", err)
	case err != nil:
		r.logger.Error("snapshot rejected", "error", err)
	}
	return err
}
