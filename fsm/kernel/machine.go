package kernel

import (
	"context"
	"encoding/hex"
	"errors"
	"io"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/lru"
	"github.com/fanfold/fanfold/fsm/internal/store"
	"github.com/fanfold/fanfold/fsm/record"
)

// Machine is the replicated state: Apply is its only way to change. Reads go through View, at any
// time, from any goroutine.
type Machine struct {
	store   *store.Store
	Disk    disk // for Apply
	reads   disk // the same for all others, who are among readers while they read
	Readers *store.Readers
	Opts    Options
	doing   doing

	kept        atomic.Uint64 // see Usage
	version     atomic.Uint32 // that of state, for readers
	tenants     tenants       // commit.go
	uncommitted atomic.Bool   // tx may have something that Pebble lacks
	applying    applyLock     // guards what follows: Apply holds it, and Settle
	broken      error         // the first fault; the process has to stop

	memory
	features features
	Memory   [memories]any // what they keep in memory; their Load replaces it

	retried  atomic.Uint64 // see ActionRetried
	releases releases
	meters   meters // guarded by applying
	feed     atomic.Pointer[Feed]

	declarations atomic.Pointer[Declarations]

	Graphs graphCache // for readers
	values *valueCache

	mu      sync.Mutex // guards what follows
	applied Witness    // Configuration left out
	stored  Witness    // the same, of what Pebble has
	flushed Witness
	cluster [16]byte
	conf    []byte
	confIdx uint64
	wake    chan struct{} // closed and replaced when applied moves
}

// memory is everything that the kernel derives from the store or has not written to it yet. After a
// panic it is replaced as a whole (rollback.go).
type memory struct {
	State State
	Names names
	dispatcher
	stretches  map[record.TaskRef][]*stretch // by step, in the order of their items
	timers     *window
	wallTimers *window
	tx         *Tx
	writes     store.Buffer                 // of tx, empty without one
	Did        Work                         // since the present entry began
	tasks      map[record.TaskRef]*heldTask // of tx, and without one held
	held       []*heldTask                  // records of tasks that run: most are needed again

	// Caches of what the state says.

	Jobs     map[record.JobID]*Job
	jobOrder jobOrder
	caches

	recent    recent
	lastGraph []byte           // of the last submission
	lastHash  record.GraphHash // its hash
}

func (m *Machine) resetMemory() {
	m.memory = memory{
		State: State{version: Version1}, Names: newNames(), dispatcher: newDispatcher(&m.State, &m.Names, &m.Did),
		stretches: make(map[record.TaskRef][]*stretch), timers: newWindow(timerWindow), wallTimers: newWindow(timerWindow),
		Jobs: make(map[record.JobID]*Job), caches: newCaches(&m.Opts),
	}
}

// Open opens the state in dir, or creates it. All memory state is rebuilt from what is stored.
func Open(fs vfs.FS, dir string, o Options, f features) (*Machine, error) {
	s, err := store.Open(fs, dir, o.setDefaults())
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
func Restore(fs vfs.FS, dir string, r io.Reader, o Options, f features) (m *Machine, w Witness, err error) {
	w, err = store.Restore(fs, dir, r, o.setDefaults(), func(s *store.Store) (err error) {
		m, err = newMachine(s, o, f)
		return err
	})
	return m, w, err
}

func newMachine(s *store.Store, o Options, f features) (_ *Machine, err error) {
	defer record.Catch(&err)
	m := &Machine{
		store: s, Disk: disk{r: s.WriterReader()}, reads: disk{r: s.Reader()}, Readers: s.Readers, Opts: o,
		values: newValueCache(o.Scaled(valueCacheBytes)), features: f, applying: newApplyLock(), wake: make(chan struct{}),
	}
	m.Graphs.graphs = lru.New[record.GraphHash, *dag.Graph](o.Scaled(graphCacheBytes))
	m.confIdx, m.conf = m.Disk.r.Configuration()
	m.resetMemory()
	m.load()
	m.publish()
	if _, err := m.Flush(); err != nil {
		return nil, err
	}
	return m, nil
}

func (m *Machine) publish() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.applied = Witness{Index: m.State.Index, Term: m.State.term}
	if m.tx == nil { // nothing waits to be written
		m.stored = m.applied
	}
	m.cluster = m.State.cluster
	m.version.Store(m.State.version)
	m.kept.Store(m.keptBytes())
	close(m.wake)
	m.wake = make(chan struct{})
}

// Applied is the last applied index and its term. Every read that begins later sees it.
func (m *Machine) Applied() (index, term uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.applied.Index, m.applied.Term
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

// Close flushes and closes the store. Apply must not run. Reads end with pebble.ErrClosed, those under way at their next step; Close waits until
// every View is closed.
func (m *Machine) Close() error {
	m.store.BeginClose()
	_, err := m.Flush()
	return errors.Join(err, m.store.Close())
}
