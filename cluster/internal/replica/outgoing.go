package replica

import (
	"context"
	"errors"
	"io"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/fsm"
)

var errStopping = errors.New("cluster: this node is stopping")

// Outgoing is a snapshot for a follower. Raft opens one every few seconds for a follower that is
// down, so the state is read only once the transport has reached the follower and calls Start.
type Outgoing struct {
	*io.PipeReader
	store  *SnapshotStore
	cancel context.CancelFunc
	start  chan struct{}
	size   chan int64
	done   chan struct{} // closed when the state is released
	err    error         // valid after done
}

// send pins the state. The size in the metadata is left to Start.
func (s *SnapshotStore) send() (*raft.SnapshotMeta, io.ReadCloser, error) {
	ctx, cancel := context.WithCancel(context.Background())
	from, to := io.Pipe()
	o := &Outgoing{PipeReader: from, store: s, cancel: cancel, start: make(chan struct{}), size: make(chan int64), done: make(chan struct{})}
	// The snapshot is at this index or later. The follower continues from there, so the log must be
	// retained.
	machine := s.replica.Machine()
	index, _ := machine.Applied()
	s.catchUps.Begin(o, index)
	pinned := make(chan fsm.SnapshotMeta)
	go func() {
		defer close(o.done)
		o.err = machine.WithSnapshot(func(at fsm.SnapshotMeta, write func(io.Writer) error) error {
			pinned <- at
			select {
			case <-o.start:
				return o.stream(write, to)
			case <-ctx.Done():
				return ctx.Err()
			}
		})
		to.CloseWithError(o.err)
	}()
	select {
	case at := <-pinned:
		meta, err := snapshotMeta(stateSnapshot, at)
		if err != nil {
			return nil, nil, errors.Join(err, o.Close())
		}
		return meta, o, nil
	case <-o.done:
		return nil, nil, errors.Join(o.err, o.Close())
	}
}

// stream reads the state twice, because Raft announces the size before it sends the bytes.
func (o *Outgoing) stream(write func(io.Writer) error, to *io.PipeWriter) error {
	var size int64
	err := write(writerFunc(func(p []byte) (int, error) {
		select {
		case <-o.store.down:
			return 0, errStopping
		default:
			size += int64(len(p))
			return len(p), nil
		}
	}))
	if err != nil {
		return err
	}
	o.size <- size
	return write(to)
}

type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

// Start returns the size of the snapshot. It must be called once, before the first Read.
func (o *Outgoing) Start() (size int64, err error) {
	close(o.start)
	select {
	case size := <-o.size:
		return size, nil
	case <-o.done:
		return 0, o.err
	}
}

// Close releases the state and the log.
func (o *Outgoing) Close() error {
	o.cancel()
	err := o.PipeReader.Close()
	<-o.done
	o.store.catchUps.Done(o)
	return err
}
