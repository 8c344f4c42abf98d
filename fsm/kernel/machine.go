package kernel

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/btree"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/lru"
	"github.com/fanfold/fanfold/fsm/record"
)

// Options configure a Machine. The zero value of each field means its default.
type Options struct {
	// Logger for the store's events. Default slog.Default().
	Logger *slog.Logger
	// CacheBytes bounds Pebble's memory: its block cache and, out of the same budget, its memtables of
	// 64 MiB, two as a rule and three at most. Default 224 MiB; below 160 MiB little is left for blocks.
	CacheBytes int64
	// MemoryBytes is the memory limit of the process; 0 means none. Below 2 GiB, the memtables and
	// the default sizes of all caches shrink in proportion.
	MemoryBytes int64
	// Still has the store merge tables when something was written, and look for nothing in between: for tests under virtual time.
	Still bool
	// CheckInvariants recomputes every invariant after each Apply, and panics. For tests: it reads all.
	CheckInvariants bool
	// OnFatal is called when the store cannot go on, with an exit code; it must not return. Default: panic.
	OnFatal func(code int, reason string)
	// OnCommand, for tests, is called before each command runs, and with nil before a timer fires.
	OnCommand func(*fsmpb.Command)
	// AfterOperation lets tests plant a bug. It is called at the end of each command, timer and
	// grant, and before each part of a quarantine, with the name that an incident would have. job
	// and workflow are empty for an operation that is about no job.
	AfterOperation func(operation string, job record.JobID, workflow string)
	// OnIncident is called by Apply for each internal error that it has isolated, after it has
	// logged it. In a test binary Apply isolates errors only if this is set, and panics otherwise.
	OnIncident func(Incident)
	// OnHash is told the state hash that a HashState command asked for. It is called by Apply, from a
	// goroutine of its own if Background runs it in one.
	OnHash func(HashResult)
	// OnRangeHash is OnHash for a command that asks for one key range. next is the key at which the
	// following range starts, or nil after the last range.
	OnRangeHash func(r HashResult, next []byte)
	// OnFull is called by Apply when it has left enough in memory to be worth a call of Settle, by another goroutine. It must not wait.
	// Default: Apply writes it before it returns.
	OnFull func()
	// Sleep lets the store pause while it writes tables, so that clients do not wait for it. Default: it makes no pauses.
	Sleep func(time.Duration)
	// Uptime is a clock that does not go back. The pauses are as long as it says that work took; nothing else reads it.
	// It must be there when Sleep is.
	Uptime func() time.Duration
	// Background runs the hashing of the state beside Apply and Restore, one call at a time. Default: at once, in them.
	Background func(func())
}

// ampleMemory is the limit from which caches and buffers have their full size.
const ampleMemory = 2 << 30

// Scaled returns the size of a cache or buffer under MemoryBytes, given its full size.
func (o *Options) Scaled(full int) int {
	if o.MemoryBytes <= 0 || o.MemoryBytes >= ampleMemory {
		return full
	}
	return int(int64(full) * max(o.MemoryBytes, ampleMemory/32) / ampleMemory)
}

// Machine is the replicated state: Apply is its only way to change. Reads go through View, at any
// time, from any goroutine.
type Machine struct {
	db      *pebble.DB
	health  *health
	pace    *pace
	Disk    disk // for Apply
	reads   disk // the same for all others, who are among readers while they read
	Readers *readers
	Opts    Options
	doing   doing

	open      context.Context // done when Close begins
	shut      context.CancelFunc
	kept      atomic.Uint64 // see Usage
	reclaimer reclaimer

	version  atomic.Uint32 // that of state, for readers
	tenants  tenants       // behind.go
	behind   atomic.Bool   // tx may have something that Pebble lacks
	applying sync.Mutex    // guards what follows: Apply holds it, and Settle
	broken   error         // the first fault; the process has to stop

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
	hashes hashes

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
	State      State
	Names      names
	Limits     []*Limit // by id, ascending
	parts      map[uint64]*partition
	sessions   map[uint64]*Session
	stretches  map[record.TaskRef][]*stretch // by step, in the order of their items
	leases     int                           // of all of them
	nonces     map[string]uint64             // of sessions
	timers     *window
	wallTimers *window
	checks     []uint32 // queues that match looks at, ascending
	again      []uint32 // queues that were marked since match began its round
	taskLimits int      // limits of scope TASK
	pauses     map[pauseKey]int64
	Expiries   *btree.BTreeG[Expiry]
	wakes      *btree.BTreeG[*wake]
	sharing    []*Session // with shared slots, by id
	tx         *Tx
	changes    map[string]*change           // of tx, empty without one
	Did        Work                         // since the present entry began
	tasks      map[record.TaskRef]*heldTask // of tx, and without one held
	held       []*heldTask                  // records of tasks that run: most are needed again

	// Caches of what the state says.

	Jobs     map[record.JobID]*Job
	jobOrder jobOrder
	caches

	hosts       []*Session // reserved for trials, by id
	trialQueues []uint32   // in which suspects may wait for a trial, ascending

	epoch uint64 // changes when a class may have gained or lost a worker or a limit

	free      []*slotGroup
	groups    []*slotGroup
	recent    recent
	lastGraph []byte           // of the last submission
	lastHash  record.GraphHash // its hash
	picks     []pick
}

func newMemory(o *Options) memory {
	return memory{
		State: State{version: Version1},
		Names: newNames(), sessions: make(map[uint64]*Session), stretches: make(map[record.TaskRef][]*stretch), nonces: make(map[string]uint64),
		timers: newWindow(timerWindow), wallTimers: newWindow(timerWindow), parts: make(map[uint64]*partition),
		pauses: make(map[pauseKey]int64), Expiries: newExpiries(), wakes: newWakes(),
		Jobs: make(map[record.JobID]*Job), caches: newCaches(o),
	}
}

// Open opens the state in dir, or begins it. All memory state is rebuilt from what is stored.
func Open(fs vfs.FS, dir string, o Options, f features) (*Machine, error) {
	h := newHealth()
	h.live.Store(true)
	return open(fs, dir, o, f, h, func(*pebble.DB, *pebble.Options) error { return nil })
}

// open is Open, and fills the store before it reads it.
func open(fs vfs.FS, dir string, o Options, f features, h *health, fill func(*pebble.DB, *pebble.Options) error) (m *Machine, err error) {
	defer record.Catch(&err)
	p := &pace{FS: fs, sleep: o.Sleep, uptime: o.Uptime, memtable: min(memtableSize(fs, dir), int64(o.Scaled(memtableBytes)))}
	db, po, err := openPebble(p, dir, &o, h)
	if err != nil {
		return nil, fmt.Errorf("fsm: open the state in %s: %w", dir, err)
	}
	opened := false
	defer func() {
		if !opened { // a fault, too: what stays open keeps the next one out
			m, err = nil, errors.Join(err, db.Close())
		}
	}()
	if err := fill(db, po); err != nil {
		return nil, err
	}
	in := newReaders()
	m = &Machine{
		db: db, health: h, pace: p, Disk: disk{r: db}, reads: disk{r: db, in: in}, Readers: in, Opts: o,
		memory: newMemory(&o), values: newValueCache(o.Scaled(valueCacheBytes)), features: f, wake: make(chan struct{}),
	}
	m.Graphs.graphs = lru.New[record.GraphHash, *dag.Graph](o.Scaled(graphCacheBytes))
	m.open, m.shut = context.WithCancel(context.Background())
	if b := m.Disk.Get(record.KeyConf()); b != nil {
		m.confIdx, m.conf = decodeConf(b)
	}
	m.load()
	m.publish()
	if _, err := m.Flush(); err != nil {
		return nil, err
	}
	opened = true
	return m, nil
}

// commit writes what the call has changed, the applied index with it, and lets readers see it.
func (m *Machine) commit() {
	t := m.tx
	b := m.db.NewBatch()
	m.Did = Work{}
	t.flush(b)
	if t.Result != nil && !t.returned {
		t.Result.Work.add(m.Did)
	}
	record.Must(b.Set(record.KeyState(), m.State.encode(), nil))
	record.Must(m.write(b))
	if f := m.feed.Load(); f != nil {
		f.note(t)
	}
	m.trimJobs(t)
	t.done()
	m.publish()
	if m.Opts.CheckInvariants {
		if err := m.compare(); err != nil {
			panic(fmt.Sprintf("fsm: after index %d: %v", m.State.Index, err))
		}
	}
}

func (m *Machine) write(b *pebble.Batch) error {
	m.pace.wrote(b.Len())
	if err := b.Commit(pebble.NoSync); err != nil {
		return fmt.Errorf("fsm: write: %w", err)
	}
	return b.Close()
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

// SetConfiguration stores Raft's configuration with the applied index. It is called in log order, by
// the goroutine that calls Apply.
func (m *Machine) SetConfiguration(index, term uint64, conf []byte) (err error) {
	defer record.Catch(&err)
	m.applying.Lock()
	defer m.applying.Unlock()
	if index <= m.confIdx {
		return nil
	}
	if m.tx != nil {
		m.commit()
	}
	b := m.db.NewBatch()
	if index > m.State.Index {
		m.State.Index, m.State.term = index, term
	}
	record.Must(b.Set(record.KeyConf(), encodeConf(index, conf), nil))
	record.Must(b.Set(record.KeyState(), m.State.encode(), nil))
	record.Must(m.write(b))
	m.mu.Lock()
	m.conf, m.confIdx = bytes.Clone(conf), index
	m.mu.Unlock()
	m.publish()
	return nil
}

// Configuration returns the latest of Raft's configurations that was applied, and its index in the log; 0 when there is none.
func (m *Machine) Configuration() (index uint64, conf []byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.confIdx, m.conf
}

func encodeConf(index uint64, conf []byte) []byte {
	e := record.NewEncoder(len(conf) + 16)
	e.Uint(index)
	e.Bytes(conf)
	return e
}

func decodeConf(b []byte) (index uint64, conf []byte) {
	d := record.NewDecoder("configuration", b)
	index, conf = d.Uint(), d.Bytes()
	d.End()
	return index, conf
}

// Flush makes everything applied so far durable and says how far that is. Only what Flush has
// returned is a promise; the log must keep everything after it. A closed machine has flushed all that it had.
func (m *Machine) Flush() (Witness, error) {
	if m.Readers.enter() != nil {
		return m.Flushed(), nil
	}
	defer m.Readers.Leave()
	if err := m.catchUp(); err != nil {
		return Witness{}, err
	}
	m.mu.Lock()
	w := m.stored
	w.Configuration, w.ConfigurationIndex = m.conf, m.confIdx
	m.mu.Unlock()
	if err := m.health.flush(m.db); err != nil {
		return Witness{}, fmt.Errorf("fsm: flush: %w", err)
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if w.Index >= m.flushed.Index {
		m.flushed = w
	}
	return m.flushed, nil
}

// Flushed is what the last Flush returned.
func (m *Machine) Flushed() Witness {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.flushed
}

// TableWrites counts what was written to the store's tables. A flush, or a write that waits for one, may take long on a busy machine; while
// this grows, the disk does not hang.
func (m *Machine) TableWrites() uint64 { return m.pace.writes.Load() }

// DiskBytes is about how many bytes the store has on the disk; 0 when it is closed.
func (m *Machine) DiskBytes() uint64 {
	if m.Readers.enter() != nil {
		return 0
	}
	defer m.Readers.Leave()
	return m.db.Metrics().DiskSpaceUsage()
}

// Close flushes and closes the store. Apply must not run. Reads end with pebble.ErrClosed, those under way at their next step; Close waits until
// every View is closed.
func (m *Machine) Close() error {
	m.pace.closing.Store(true)
	m.shut()
	_, err := m.Flush()
	m.Readers.end()
	return errors.Join(err, m.db.Close())
}
