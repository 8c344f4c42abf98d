package kernel

import (
	"context"
	"encoding/hex"
	"errors"
	"io"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/store"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// Machine is the replicated state machine. Only Apply changes the state. Any goroutine may read it
// at any time through a View.
type Machine struct {
	txn.Env
	reads   job.Committed // for reads outside Apply, between Readers.Enter and Readers.Leave
	Readers *store.Readers

	jobBytes    atomic.Uint64     // see Usage
	version     atomic.Uint32     // a copy of State.Version for readers
	diskPaused  atomic.Int64      // see DiskPausedMS
	paused      atomic.Bool       // see RestorePaused
	activity    namespaceActivity // see worthEarlyCommit
	uncommitted atomic.Bool       // Tx may have changes that are not in Pebble yet
	applying    applyLock         // guards Env and the fields down to features
	broken      error             // the first fault, after which the process must stop

	batchScale  int // multiplies batchChanges and batchBytes for the open transaction
	idleEntries int // consecutive entries without a command; see isCheckDue

	features features

	retried atomic.Uint64 // counts the incidents with txn.ActionRetried
	feed    atomic.Pointer[Feed]

	Graphs txn.GraphCache // decoded graphs for readers

	mu        sync.Mutex   // guards what follows
	applied   SnapshotMeta // the last applied entry, without the Raft configuration
	stored    SnapshotMeta // likewise, the last entry committed to Pebble
	flushed   SnapshotMeta
	cluster   [16]byte
	limits    dispatch.LimitUses
	conf      []byte
	confIndex uint64
	wake      chan struct{} // closed and replaced by publish
}

// applyLock is a mutex made of a channel, for the sake of tests under testing/synctest. Apply holds
// it while a commit waits for a flush or a compaction, which may sleep. A goroutine that is blocked
// on a sync.Mutex keeps virtual time from advancing, so that sleep would never end.
type applyLock chan struct{}

func newApplyLock() applyLock { return make(applyLock, 1) }

func (l applyLock) Lock() { l <- struct{}{} }

func (l applyLock) Unlock() { <-l }

// Open opens the state in dir, or creates it. All memory state is rebuilt from what is stored.
func Open(fs vfs.FS, dir string, o txn.Options, f features) (*Machine, error) {
	s, err := store.Open(fs, dir, o.SetDefaults())
	if err != nil {
		return nil, err
	}
	m, err := newMachine(s, o, f)
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return m, nil
}

// Restore builds the state from a snapshot in the new directory dir, verifies it, makes it durable
// and opens it. After an error, such as a full disk, it removes the directory.
func Restore(fs vfs.FS, dir string, r io.Reader, o txn.Options, f features) (m *Machine, w SnapshotMeta, err error) {
	w, err = store.Restore(fs, dir, r, o.SetDefaults(), func(s *store.Store) (err error) {
		m, err = newMachine(s, o, f)
		return err
	})
	return m, w, err
}

func newMachine(s *store.Store, o txn.Options, f features) (_ *Machine, err error) {
	defer record.Catch(&err)
	m := &Machine{
		Store: s, Disk: job.Committed{Store: s.WriterReader()}, Opts: o, Values: job.NewValueCache(o.Scaled(job.ValueCacheBytes)),
		reads: job.Committed{Store: s.Reader()}, Readers: s.Readers, features: f, applying: newApplyLock(), wake: make(chan struct{}),
	}
	m.Hooks = f
	m.Graphs.Init(&o)
	m.confIndex, m.conf = m.Disk.Store.Configuration()
	m.ResetMemory()
	m.load()
	m.publish()
	if _, err := m.Flush(); err != nil {
		return nil, err
	}
	return m, nil
}

// load rebuilds the in-memory state from the store. It reads all names, sessions and leases, but
// only the beginning of each lane, so it takes the same time with a backlog of ten tasks or ten
// million.
func (m *Machine) load() {
	if b := m.Disk.Get(record.KeyState()); b != nil {
		m.State = meta.DecodeState(b)
	}
	m.Dispatcher.Load(m.Disk)
	m.PublishDefaults(nil, m.Names.Kinds[1:])
	m.loadNewestJobID()
	m.features.Load(m)
	for _, q := range m.Names.Queues[1:] {
		m.Look(q)
	}
}

// loadNewestJobID finds the greatest stored job ID, so that greater IDs are known to be new without
// a lookup.
func (m *Machine) loadNewestJobID() {
	it := m.Disk.Iter([]byte{record.TagJob}, []byte{record.TagJob + 1})
	defer func() { record.Must(it.Close()) }()
	if it.Last() {
		m.RecentIDs.Floor = record.ParseJobKey(it.Key())
	}
}

// Close flushes and closes the store. It must not run concurrently with Apply. Later reads fail
// with pebble.ErrClosed, and so do reads in progress at their next step. Close waits until every
// View is closed.
func (m *Machine) Close() error {
	m.Store.BeginClose()
	_, err := m.Flush()
	return errors.Join(err, m.Store.Close())
}

// publish copies the applied index and other values that readers need, and wakes WaitApplied.
func (m *Machine) publish() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.applied = SnapshotMeta{Index: m.State.Index, Term: m.State.Term}
	if m.Tx == nil { // everything is committed
		m.stored = m.applied
	}
	m.cluster = m.State.Cluster
	m.limits = m.LimitUses()
	m.version.Store(m.State.Version)
	m.diskPaused.Store(m.State.Shown(m.State.DiskPausedMS))
	m.paused.Store(m.State.Restore.Phase == meta.RestorePaused)
	m.jobBytes.Store(m.storedJobBytes())
	close(m.wake)
	m.wake = make(chan struct{})
}

// Applied returns the index and term of the last applied entry. Every read that begins later sees
// that entry.
func (m *Machine) Applied() (index, term uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.applied.Index, m.applied.Term
}

// DispatchLimits returns the use of the cluster-wide limits on names, fairness keys and pinned
// versions, as last applied.
func (m *Machine) DispatchLimits() []meta.LimitUse {
	m.mu.Lock()
	defer m.mu.Unlock()
	limits := m.limits
	return limits[:]
}

// WaitApplied returns when the applied index has reached index, or ctx is done.
func (m *Machine) WaitApplied(ctx context.Context, index uint64) error {
	for {
		m.mu.Lock()
		now, wake := m.applied.Index, m.wake
		m.mu.Unlock()
		if now >= index {
			return nil
		}
		select {
		case <-wake:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// ClusterID returns the cluster's ID in hex, or "" before InitCluster.
func (m *Machine) ClusterID() string {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.cluster == [16]byte{} {
		return ""
	}
	return hex.EncodeToString(m.cluster[:])
}

// Version returns the cluster's version, which decides what may be proposed: a command of a later
// version stops the binaries that do not know it.
func (m *Machine) Version() uint32 { return m.version.Load() }

// DiskPausedMS returns since when the disk pause is in effect, in Unix milliseconds, or 0.
func (m *Machine) DiskPausedMS() int64 { return m.diskPaused.Load() }

// TwoTimes reports whether entries may carry a wall time in addition to the elapsed time.
func (m *Machine) TwoTimes() bool { return m.Version() >= meta.VersionTwoClocks }

// FoundCluster returns the commands for the first entry of a new cluster, which set its ID and
// version. version must be the newest that all initial members support.
func FoundCluster(id [16]byte, version uint32) []*fsmpb.Command {
	commands := []*fsmpb.Command{{Kind: &fsmpb.Command_InitCluster{InitCluster: &fsmpb.InitCluster{Id: id[:]}}}}
	if version == meta.Version1 { // binaries of version 1 do not know FinishUpgrade
		return commands
	}
	return append([]*fsmpb.Command{FinishUpgrade(version)}, commands...)
}

// FinishUpgrade returns the command that raises the cluster's version.
func FinishUpgrade(version uint32) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_FinishUpgrade{FinishUpgrade: &fsmpb.FinishUpgrade{Version: version}}}
}

// Check verifies the state's invariants by recomputing all redundant data: it compares indexes with
// their records, counters with what they count, and memory with the store. The error lists the
// differences. Tests run it after each entry. Only the goroutine that calls Apply may call it.
func (m *Machine) Check() error {
	m.Settle()
	return m.checkInvariants()
}

func (m *Machine) checkInvariants() error {
	c := &Checker{Machine: m}
	return c.Run(&m.Env, func(j *job.Job) bool { return m.features.CheckJob(c, j) }, func() { m.features.Check(c) })
}

// DropCaches commits the buffered changes and rebuilds all memory from the store, as a restart
// does. Tests use it to check that no entry's outcome depends on what is in memory.
func (m *Machine) DropCaches() (err error) {
	defer record.Catch(&err)
	m.applying.Lock()
	defer m.applying.Unlock()
	if m.Tx != nil {
		m.commit()
	}
	m.reload()
	return nil
}
