package replica

import (
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/internal/diskguard"
	"github.com/fanfold/fanfold/fsm"
)

// SnapshotStore implements raft.SnapshotStore over the state directory: the state itself is the
// snapshot.
//
// The usual store keeps a copy beside the state, and the two can then disagree about a node's
// position. A snapshot that was received but never restored hides entries (rqlite #2747), and one
// restored halfway applies entries twice (rqlite #2759). Here the only position is the index in the
// state on disk. A local snapshot is a flush, List reports what is flushed, and a file exists only
// while a snapshot is transferred between nodes, as in HashiCorp Vault.
type SnapshotStore struct {
	replica  *Replica
	fs       vfs.FS
	catchUps *CatchUps
	down     <-chan struct{} // closed when Raft shuts down, which waits for outgoing snapshots

	mu       sync.Mutex
	last     int
	received *raft.SnapshotMeta // a complete file, about to be restored
}

const stateSnapshot = "state" // ID of the only snapshot that List returns

// NewSnapshotStore returns the store of one Raft instance. It registers outgoing snapshots in
// catchUps, and aborts them when down is closed. Both may be nil if only List is used.
func NewSnapshotStore(r *Replica, catchUps *CatchUps, down <-chan struct{}) *SnapshotStore {
	return &SnapshotStore{replica: r, fs: r.dir.FS, catchUps: catchUps, down: down}
}

// List returns the flushed state, or nothing if nothing has been flushed yet.
func (s *SnapshotStore) List() ([]*raft.SnapshotMeta, error) {
	w := s.replica.Machine().Flushed()
	if w.Index == 0 {
		return nil, nil
	}
	meta, err := snapshotMeta(stateSnapshot, w, 0)
	if err != nil {
		return nil, err
	}
	return []*raft.SnapshotMeta{meta}, nil
}

func snapshotMeta(id string, w fsm.Witness, size int64) (*raft.SnapshotMeta, error) {
	if len(w.Configuration) == 0 {
		return nil, fmt.Errorf("cluster: the state at index %d has no Raft configuration", w.Index)
	}
	return &raft.SnapshotMeta{
		Version: raft.SnapshotVersionMax, ID: id, Index: w.Index, Term: w.Term, Size: size,
		Configuration: raft.DecodeConfiguration(w.Configuration), ConfigurationIndex: w.ConfigurationIndex,
	}, nil
}

// Open returns a received snapshot for restoring, or else the state as a stream for a follower. The
// stream is spooled to a file, because Raft announces its size before sending it.
func (s *SnapshotStore) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	s.mu.Lock()
	meta := s.received
	s.mu.Unlock()
	if meta != nil && meta.ID == id {
		f, err := s.fs.Open(s.path(id))
		if err != nil {
			return nil, nil, err
		}
		return meta, incoming{f, s, id}, nil
	}
	return s.spool()
}

// incoming is a received snapshot that is being restored.
type incoming struct {
	io.ReadCloser
	store *SnapshotStore
	id    string
}

// Close also removes the file, which Windows does not allow while it is open. A file that remains
// is removed at the next start.
func (in incoming) Close() error {
	err := in.ReadCloser.Close()
	_ = in.store.fs.RemoveAll(in.store.path(in.id))
	return err
}

func (s *SnapshotStore) spool() (*raft.SnapshotMeta, io.ReadCloser, error) {
	number, id := s.newID("outgoing")
	// The snapshot is at this index or later. The follower continues from there, so the log must be
	// retained.
	index, _ := s.replica.Machine().Applied()
	s.catchUps.Begin(number, index)
	out := &outgoing{store: s, number: number, path: s.path(id)}
	meta, err := out.fill(id)
	if err != nil {
		return nil, nil, errors.Join(err, out.Close())
	}
	return meta, out, nil
}

func (s *SnapshotStore) newID(kind string) (int, string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.last++
	return s.last, fmt.Sprintf("%s-%d", kind, s.last)
}

func (s *SnapshotStore) spaceGuard() diskguard.SpaceGuard {
	return diskguard.NewSpaceGuard(s.fs, s.replica.dir.Path)
}

func (s *SnapshotStore) path(id string) string { return s.replica.dir.Join(id) }

// outgoing is a snapshot being sent to a follower.
type outgoing struct {
	store  *SnapshotStore
	number int
	path   string
	file   vfs.File
}

func (o *outgoing) fill(id string) (*raft.SnapshotMeta, error) {
	f, err := o.store.fs.Create(o.path, vfs.WriteCategoryUnspecified)
	if err != nil {
		return nil, err
	}
	counted := &spoolWriter{to: f, down: o.store.down, space: o.store.spaceGuard()}
	w, err := o.store.replica.Machine().WriteSnapshot(counted)
	if err := errors.Join(err, f.Close()); err != nil {
		return nil, err
	}
	if o.file, err = o.store.fs.Open(o.path); err != nil {
		return nil, err
	}
	return snapshotMeta(id, w, counted.n)
}

func (o *outgoing) Read(p []byte) (int, error) { return o.file.Read(p) }

func (o *outgoing) Close() error {
	o.store.catchUps.Done(o.number)
	var err error
	if o.file != nil {
		err = o.file.Close()
	}
	return errors.Join(err, o.store.fs.RemoveAll(o.path))
}

// spoolWriter counts the bytes written, and fails when Raft shuts down or the disk is nearly full.
type spoolWriter struct {
	to    io.Writer
	down  <-chan struct{}
	space diskguard.SpaceGuard
	n     int64
}

func (s *spoolWriter) Write(p []byte) (int, error) {
	select {
	case <-s.down:
		return 0, errors.New("cluster: this node is stopping")
	default:
	}
	if err := s.space.Use(len(p)); err != nil {
		return 0, err
	}
	n, err := s.to.Write(p)
	s.n += int64(n)
	return n, err
}

// Create starts a snapshot: either a local one, which localSnapshot.Persist turns into a flush, or
// one from the leader, whose bytes are written to the sink.
func (s *SnapshotStore) Create(version raft.SnapshotVersion, index, term uint64, configuration raft.Configuration,
	configurationIndex uint64, _ raft.Transport) (raft.SnapshotSink, error) {
	_, id := s.newID("incoming")
	return &sink{store: s, space: s.spaceGuard(), meta: &raft.SnapshotMeta{
		Version: version, ID: id, Index: index, Term: term,
		Configuration: configuration, ConfigurationIndex: configurationIndex,
	}}, nil
}

// sink receives a snapshot into a file. The file has no effect until Replica.Install makes it the
// state.
type sink struct {
	store *SnapshotStore
	meta  *raft.SnapshotMeta
	file  vfs.File
	space diskguard.SpaceGuard
	local bool // the state was flushed, and no bytes are written
}

func (k *sink) ID() string {
	if k.local {
		return stateSnapshot
	}
	return k.meta.ID
}

func (k *sink) Write(p []byte) (int, error) {
	if err := k.space.Use(len(p)); err != nil {
		return 0, err
	}
	if k.file == nil {
		f, err := k.store.fs.Create(k.store.path(k.meta.ID), vfs.WriteCategoryUnspecified)
		if err != nil {
			return 0, err
		}
		k.file = f
	}
	n, err := k.file.Write(p)
	k.meta.Size += int64(n)
	return n, err
}

func (k *sink) Close() error {
	if k.local {
		return nil
	}
	if k.file == nil {
		return errors.New("cluster: an empty snapshot was received")
	}
	err := errors.Join(k.file.Sync(), k.file.Close())
	if err == nil {
		k.store.mu.Lock()
		k.store.received = k.meta
		k.store.mu.Unlock()
	}
	return err
}

func (k *sink) Cancel() error {
	if k.file == nil {
		return nil
	}
	return errors.Join(k.file.Close(), k.store.fs.RemoveAll(k.store.path(k.meta.ID)))
}

// TakeReceived returns the snapshot that was received, if any.
func (s *SnapshotStore) TakeReceived() *raft.SnapshotMeta {
	s.mu.Lock()
	defer s.mu.Unlock()
	meta := s.received
	s.received = nil
	return meta
}
