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
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/store"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/record"
)

// Machine is the replicated state: Apply is its only way to change. Reads go through View, at any
// time, from any goroutine.
type Machine struct {
	txn.Env
	reads   job.Committed // for all but Apply, who are among readers while they read
	Readers *store.Readers

	jobBytes    atomic.Uint64     // see Usage
	version     atomic.Uint32     // that of state, for readers
	activity    namespaceActivity // commit.go
	uncommitted atomic.Bool       // tx may have something that Pebble lacks
	applying    applyLock         // guards what follows: Apply holds it, and Settle
	broken      error             // the first fault; the process has to stop

	batchScale int // how many times batchChanges and batchBytes are worth a commit of this transaction

	features  features
	featureTx *Tx // tx as features see it

	retried atomic.Uint64 // see ActionRetried
	feed    atomic.Pointer[Feed]

	Graphs txn.GraphCache // for readers

	mu        sync.Mutex // guards what follows
	applied   Witness    // Configuration left out
	stored    Witness    // the same, of what Pebble has
	flushed   Witness
	cluster   [16]byte
	conf      []byte
	confIndex uint64
	wake      chan struct{} // closed and replaced when applied moves
}

// applyLock is a mutex made of a channel. Apply holds it while a commit waits for a flush or a
// compaction, which may sleep. In a synctest bubble, a goroutine that waited for a sync.Mutex
// meanwhile would keep virtual time, and so that work, from advancing.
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
func Restore(fs vfs.FS, dir string, r io.Reader, o txn.Options, f features) (m *Machine, w Witness, err error) {
	w, err = store.Restore(fs, dir, r, o.SetDefaults(), func(s *store.Store) (err error) {
		m, err = newMachine(s, o, f)
		return err
	})
	return m, w, err
}

func newMachine(s *store.Store, o txn.Options, f features) (_ *Machine, err error) {
	defer record.Catch(&err)
	m := &Machine{
		Env:   txn.Env{Store: s, Disk: job.Committed{R: s.WriterReader()}, Opts: o, Values: job.NewValueCache(o.Scaled(job.ValueCacheBytes))},
		reads: job.Committed{R: s.Reader()}, Readers: s.Readers, features: f, applying: newApplyLock(), wake: make(chan struct{}),
	}
	m.Hooks = featureHooks{m}
	m.Graphs.Init(&o)
	m.confIndex, m.conf = m.Disk.R.Configuration()
	m.ResetMemory()
	m.load()
	m.publish()
	if _, err := m.Flush(); err != nil {
		return nil, err
	}
	return m, nil
}

// load rebuilds the memory state: the names, the sessions and their leases, the lanes' and the timers'
// windows. It reads the names and sessions whole, and of each lane only where it begins, so it takes
// the same time with a backlog of ten tasks and of ten million.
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

// loadNewestJobID finds the greatest job id: a greater one is new.
func (m *Machine) loadNewestJobID() {
	it := m.Disk.Iter([]byte{record.TagJob}, []byte{record.TagJob + 1})
	defer func() { record.Must(it.Close()) }()
	if it.Last() {
		m.RecentIDs.Floor = record.ParseJobKey(it.Key())
	}
}

// Close flushes and closes the store. Apply must not run. Reads end with pebble.ErrClosed, those under way at their next step; Close waits until
// every View is closed.
func (m *Machine) Close() error {
	m.Store.BeginClose()
	_, err := m.Flush()
	return errors.Join(err, m.Store.Close())
}

func (m *Machine) publish() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.applied = Witness{Index: m.State.Index, Term: m.State.Term}
	if m.Tx == nil { // nothing waits to be written
		m.stored = m.applied
	}
	m.cluster = m.State.Cluster
	m.version.Store(m.State.Version)
	m.jobBytes.Store(m.storedJobBytes())
	close(m.wake)
	m.wake = make(chan struct{})
}

// Applied is the last applied index and its term. Every read that begins later sees it.
func (m *Machine) Applied() (index, term uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.applied.Index, m.applied.Term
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

// ClusterID is the cluster's id in hex, "" before InitCluster.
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

// TwoTimes reports whether entries may carry a wall time.
func (m *Machine) TwoTimes() bool { return m.Version() >= meta.VersionTwoClocks }

// FoundCluster is what the first entry of a new cluster has: its name, and the newest version that all founders know.
func FoundCluster(id [16]byte, version uint32) []*fsmpb.Command {
	commands := []*fsmpb.Command{{Kind: &fsmpb.Command_InitCluster{InitCluster: &fsmpb.InitCluster{Id: id[:]}}}}
	if version == meta.Version1 { // whose programs do not know the other command
		return commands
	}
	return append([]*fsmpb.Command{FinishUpgrade(version)}, commands...)
}

// FinishUpgrade is the command that raises the version of the cluster.
func FinishUpgrade(version uint32) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_FinishUpgrade{FinishUpgrade: &fsmpb.FinishUpgrade{Version: version}}}
}

// Check recomputes everything that the state says twice, and compares: indexes with their records,
// counts with what they count, memory with the store. It returns every difference. Tests run it after
// each entry; only the goroutine that calls Apply may.
func (m *Machine) Check() error {
	m.Settle()
	return m.checkInvariants()
}

func (m *Machine) checkInvariants() error {
	c := &Checker{M: m}
	return c.Run(&m.Env, func(j *job.Job) bool { return m.features.CheckJob(c, j) }, func() { m.features.Check(c) })
}

// DropCaches writes what is pending and rebuilds all memory from the store, as a restart does. It
// is for tests, which check that no later entry has another outcome because of it.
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
