package dispatch

import (
	"iter"

	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/meter"
	"github.com/fanfold/fanfold/fsm/internal/ordered"
	"github.com/fanfold/fanfold/fsm/internal/store"
	"github.com/fanfold/fanfold/fsm/internal/window"
	"github.com/fanfold/fanfold/fsm/record"
)

// Dispatcher decides which worker runs which task next. It owns the lanes, fairness, limits and
// sessions, and reaches jobs only through Granter. Its decisions depend on the
// stored state alone, so a restarted replica makes the same ones.
type Dispatcher struct {
	granter Granter // nil before the first Apply
	records recordWriter
	state   *meta.State
	names   *Registry
	work    *meter.Work

	Limits           []*Limit // by ID, ascending
	Expiries         ordered.Set[Expiry]
	crossQueueLimits int // limits that span queues
	pauses           map[pauseKey]int64
	wakeups          ordered.Set[*wakeup]

	partitions      map[uint64]*Partition
	dirtyPartitions []*Partition // changed in this entry

	sessions       map[uint64]*Session
	nonces         map[string]uint64 // to session IDs
	sharedSessions []*Session        // with shared slots, by ID
	dirtySessions  []*Session        // changed in this entry
	leaseCount     int               // of all sessions

	trialHosts  []*Session // reserved for trials, by ID
	trialQueues []uint32   // in which suspects may wait for a trial, ascending
	trialWakeMS int64      // when matchTrials has to run again; 0: never

	marked      []uint32 // queues that match examines, ascending
	newlyMarked []uint32 // queues that were marked since match began its round
	grantsLeft  bool     // this entry had to leave grants for the next
	epoch       uint64   // changes when a class may have gained or lost a worker or a limit

	// Scratch space.
	free, groups []*SlotGroup
	picks        []pick
}

// Granter is everything that dispatch needs from jobs. worker.Granter implements it.
type Granter interface {
	// ReadLane returns up to n stored tasks of a lane that follow an item.
	ReadLane(l *Lane, after window.Item, n int) []window.Item
	// grant leases the task at the head of a lane to a session.
	Grant(from *Lane, head window.Item, g *SlotGroup)
	// GrantSome is grant, but may lease several items of a map at once.
	GrantSome(q *Queue, from *Lane, head window.Item, g *SlotGroup)
	// GrantedEnough reports whether further grants have to wait for the next entry.
	GrantedEnough() bool
	// UpcomingFence returns the fencing token that the next grant will have.
	UpcomingFence() record.Fence
	// TrialLengthMS returns how long the suspect at the head of a lane has to run alone.
	TrialLengthMS(from *Lane, head window.Item) int64
	// BeginChoice and EndChoice enclose a choice, so that a panic in it is blamed on the queue.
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

func New(state *meta.State, names *Registry, work *meter.Work) Dispatcher {
	return Dispatcher{
		state: state, names: names, work: work, Expiries: newExpiries(), wakeups: newWakeups(),
		pauses: make(map[pauseKey]int64), partitions: make(map[uint64]*Partition),
		sessions: make(map[uint64]*Session), nonces: make(map[string]uint64),
	}
}

// SetTx connects the dispatcher to a new transaction.
func (d *Dispatcher) SetTx(g Granter, w recordWriter) { d.granter, d.records = g, w }

// Dispatch gives runnable tasks to free slots, and reports whether it had to leave some.
func (d *Dispatcher) Dispatch() (more bool) {
	d.grantsLeft = false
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
	if w, ok := d.wakeups.Min(); ok {
		return meta.Earliest(w.at, d.trialWakeMS)
	}
	return d.trialWakeMS
}
