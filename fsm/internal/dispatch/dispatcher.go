package dispatch

import (
	"iter"

	"github.com/fanfold/fanfold/fsm/internal/btree"
	"github.com/fanfold/fanfold/fsm/internal/headcache"
	"github.com/fanfold/fanfold/fsm/internal/isolation"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/nodestats"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/store"
)

// Dispatcher decides which worker runs which task next. It owns the lanes, fairness, limits and
// sessions, and reaches jobs only through Granter. Its decisions depend on the
// stored state alone, so a restarted replica makes the same ones.
type Dispatcher struct {
	granter Granter // nil before the first Apply
	records recordWriter
	state   *meta.State
	names   *Registry
	work    *nodestats.Work

	Limits           []*Limit // by ID, ascending
	Expiries         btree.Set[Expiry]
	crossQueueLimits int                // number of limits on a namespace or a task kind
	pauses           map[pauseKey]int64 // when each pause ends
	wakeups          btree.Set[*wakeup]

	partitions      map[uint64]*Partition
	dirtyPartitions []*Partition // changed in this entry

	sessions      map[uint64]*Session
	nonces        map[string]uint64    // session IDs by nonce
	dirtySessions []*Session           // changed in this entry
	leaseCount    int                  // leases of all sessions
	revoked       map[record.JobID]int // the number of revoked leases of each job that has any

	trialHosts  []*Session // sessions that are reserved for trials or run one, by ID
	trialQueues []uint32   // queues that may have suspects waiting for a trial, ascending
	trialWakeMS int64      // when matchTrials has to run again; 0: never

	marked         []uint32 // queues for Dispatcher.match to examine, ascending
	prefetchMarked int      // len(marked), if all of them are there only because of Queue.staysMarked; else 0
	newlyMarked    []uint32 // queues that were marked during its current round
	grantsLeft     bool     // this entry had to leave grants for the next
	epoch          uint64   // changes when a class may have gained or lost a worker or a limit

	// Scratch space.
	free, groups []*SlotGroup
	picks        []pick
}

// Granter is everything that the dispatcher needs from jobs. worker.Granter implements it.
type Granter interface {
	// ReadLane returns up to n stored tasks of a lane that follow an item.
	ReadLane(l *Lane, after headcache.Item, n int) []headcache.Item
	// ReadKept is ReadLane for the index of kept places.
	ReadKept(l *Lane, after headcache.Item, n int) []headcache.Item
	// Grant leases the next task of a lane to a session. The task may instead go to another
	// session, or back off; see TakeTurn and PlaceRetry.
	Grant(from *Lane, head headcache.Item, g *SlotGroup)
	// GrantSome is like Grant, but may lease several items of a map at once.
	GrantSome(q *Queue, from *Lane, head headcache.Item, g *SlotGroup)
	// AtGrantLimit reports whether further grants have to wait for the next entry.
	AtGrantLimit() bool
	// UpcomingFence returns the fencing token that the next grant will have.
	UpcomingFence() record.Fence
	// SuspectAt returns the trial that the suspect at the head of a lane waits for.
	SuspectAt(from *Lane, head headcache.Item) isolation.Suspect
	// BeginChoice and EndChoice enclose the choice of a task, so that a panic in it is attributed
	// to the queue.
	BeginChoice(q *Queue)
	EndChoice()
}

// storedState is the committed state, from which the dispatcher is loaded.
type storedState interface {
	Get(key []byte) []byte
	ScanTag(tag byte) iter.Seq2[[]byte, []byte]
	Iter(low, high []byte) store.Iterator
}

// recordWriter stores the records of limiters, partitions and sessions.
type recordWriter interface {
	Set(key, value []byte)
	Del(key []byte)
}

// New returns an empty dispatcher. Load fills it from the store.
func New(state *meta.State, names *Registry, work *nodestats.Work) Dispatcher {
	return Dispatcher{
		state: state, names: names, work: work, Expiries: newExpiries(), wakeups: newWakeups(),
		pauses: make(map[pauseKey]int64), partitions: make(map[uint64]*Partition),
		sessions: make(map[uint64]*Session), nonces: make(map[string]uint64), revoked: make(map[record.JobID]int),
	}
}

// SetTx connects the dispatcher to a new transaction.
func (d *Dispatcher) SetTx(g Granter, w recordWriter) { d.granter, d.records = g, w }

// Dispatch grants runnable tasks to free slots. It reports whether the entry's grant limit left
// some for the next entry.
func (d *Dispatcher) Dispatch() (more bool) {
	d.grantsLeft = false
	if d.state.DispatchStopped() { // the queues stay marked, so the entry that ends the pause examines them
		d.wakeDue()
		d.newlyMarked = d.newlyMarked[:0]
		return false
	}
	d.match()
	return d.grantsLeft
}

// EndEntry writes the sessions and partitions that the entry has changed.
func (d *Dispatcher) EndEntry() {
	d.flushSessions()
	d.flushPartitions()
}

// NextWakeMS returns when dispatch has to run again even if nothing else happens, or 0.
func (d *Dispatcher) NextWakeMS() int64 {
	if d.state.DispatchStopped() {
		return 0
	}
	if w, ok := d.wakeups.Min(); ok {
		return meta.Earliest(w.at, d.trialWakeMS)
	}
	return d.trialWakeMS
}
