package replica

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/internal/diskwatchdog"
	"github.com/fanfold/fanfold/fsm"
)

// SnapshotStore implements raft.SnapshotStore over the state directory: the state itself is the
// snapshot.
//
// The usual store keeps a copy beside the state, and the two can then disagree about a node's
// position. A snapshot that was received but never restored hides entries (rqlite #2747), and one
// restored halfway applies entries twice (rqlite #2759). Here the only position is the index in the
// state on disk. A local snapshot is a flush, List reports what is flushed, and a transfer
// streams from one node's store into the other's. A file in between would be uncompressed, and so
// might not fit on a disk that has ample room for the state.
type SnapshotStore struct {
	replica  *Replica
	catchUps *CatchUps
	down     <-chan struct{}          // closed when Raft shuts down, which waits for outgoing snapshots
	received atomic.Pointer[Received] // about to be activated
}

// IDs of snapshots.
const (
	stateSnapshot    = "state" // the only one that List returns
	receivedSnapshot = "received"
)

// NewSnapshotStore returns the store of one Raft instance. It registers outgoing snapshots in
// catchUps, and aborts them when down is closed. Both may be nil if only List is used.
func NewSnapshotStore(r *Replica, catchUps *CatchUps, down <-chan struct{}) *SnapshotStore {
	return &SnapshotStore{replica: r, catchUps: catchUps, down: down}
}

// List returns the flushed state, or nothing if nothing has been flushed yet.
func (s *SnapshotStore) List() ([]*raft.SnapshotMeta, error) {
	w := s.replica.Machine().Flushed()
	if w.Index == 0 {
		return nil, nil
	}
	meta, err := snapshotMeta(stateSnapshot, w)
	if err != nil {
		return nil, err
	}
	return []*raft.SnapshotMeta{meta}, nil
}

func snapshotMeta(id string, w fsm.SnapshotMeta) (*raft.SnapshotMeta, error) {
	if len(w.Configuration) == 0 {
		return nil, fmt.Errorf("cluster: the state at index %d has no Raft configuration", w.Index)
	}
	return &raft.SnapshotMeta{
		Version: raft.SnapshotVersionMax, ID: id, Index: w.Index, Term: w.Term,
		Configuration: raft.DecodeConfiguration(w.Configuration), ConfigurationIndex: w.ConfigurationIndex,
	}, nil
}

// Open returns the state as an *Outgoing. A received snapshot has no bytes left to read: its state
// was built as they arrived, and TakeReceived returns it.
func (s *SnapshotStore) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	if id == stateSnapshot {
		return s.send()
	}
	received := s.received.Load()
	if received == nil {
		return nil, nil, errors.New("cluster: no snapshot was received")
	}
	meta, err := snapshotMeta(id, received.SnapshotMeta)
	return meta, io.NopCloser(strings.NewReader("")), err
}

// Create starts a snapshot: either a local one, which localSnapshot.Persist turns into a flush, or
// one from the leader, whose bytes are written to the sink.
func (s *SnapshotStore) Create(_ raft.SnapshotVersion, index, term uint64, _ raft.Configuration, _ uint64,
	_ raft.Transport) (raft.SnapshotSink, error) {
	return &sink{store: s, index: index, term: term, space: diskwatchdog.NewSpaceGuard(s.replica.dir.FS, s.replica.dir.Path)}, nil
}

// TakeReceived returns the state that was received, or nil. The caller must discard it.
func (s *SnapshotStore) TakeReceived() *Received { return s.received.Swap(nil) }
