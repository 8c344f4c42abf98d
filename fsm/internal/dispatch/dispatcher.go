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
// sessions (dispatch_*.go), and reaches jobs only through jobLifecycle. Its decisions depend on the
// stored state alone, so a restarted replica makes the same ones.
//
// It is not a package because Queue, Kind, Session and Limit are released names whose unexported
// fields it shares with the life cycle of jobs. TestDispatch_DoesNotReferToJobs keeps the boundary.
type Dispatcher struct {
	Granter Granter // nil before the first Apply
	Records recordWriter
	state   *meta.State
	names   *Names
	work    *meter.Work

	Limits     []*Limit // by ID, ascending
	Expiries   ordered.Set[Expiry]
	TaskLimits int // limits that span queues
	Pauses     map[PauseKey]int64
	wakes      ordered.Set[*wake]

	Parts      map[uint64]*Partition
	dirtyParts []*Partition // changed in this entry

	Sessions      map[uint64]*Session
	Nonces        map[string]uint64 // to session IDs
	Sharing       []*Session        // with shared slots, by ID
	dirtySessions []*Session        // changed in this entry
	Leases        int               // of all sessions

	hosts       []*Session // reserved for trials, by ID
	trialQueues []uint32   // in which suspects may wait for a trial, ascending
	trialWakeMS int64      // when matchTrials has to run again; 0: never

	Checks []uint32 // queues that match examines, ascending
	again  []uint32 // queues that were marked since match began its round
	more   bool     // this entry had to leave grants for the next
	Epoch  uint64   // changes when a class may have gained or lost a worker or a limit

	// Scratch space.
	free, groups []*SlotGroup
	picks        []pick
}

// Granter is everything that dispatch needs from jobs. Tx implements it (grant.go).
type Granter interface {
	// readLane returns up to n stored tasks of a lane that follow an item.
	ReadLane(l *Lane, after window.Item, n int) []window.Item
	// grant leases the task at the head of a lane to a session.
	Grant(from *Lane, head window.Item, g *SlotGroup)
	// grantSome is grant, but may lease several items of a map at once.
	GrantSome(q *Queue, from *Lane, head window.Item, g *SlotGroup)
	// grantedEnough reports whether further grants have to wait for the next entry.
	GrantedEnough() bool
	// upcomingFence returns the fencing token that the next grant will have.
	UpcomingFence() record.Fence
	// trialLengthMS returns how long the suspect at the head of a lane has to run alone.
	TrialLengthMS(from *Lane, head window.Item) int64
	// beginChoice and endChoice enclose a choice, so that a panic in it is blamed on the queue.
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

func NewDispatcher(state *meta.State, names *Names, work *meter.Work) Dispatcher {
	return Dispatcher{
		state: state, names: names, work: work, Expiries: newExpiries(), wakes: newWakes(),
		Pauses: make(map[PauseKey]int64), Parts: make(map[uint64]*Partition),
		Sessions: make(map[uint64]*Session), Nonces: make(map[string]uint64),
	}
}

// Dispatch gives runnable tasks to free slots, and reports whether it had to leave some.
func (d *Dispatcher) Dispatch() (more bool) {
	d.more = false
	d.match()
	return d.more
}

// EndEntry writes the sessions and partitions that the entry has changed.
func (d *Dispatcher) EndEntry() {
	d.flushSessions()
	d.flushPartitions()
}

// NextWakeMS returns when dispatch has to run again even if nothing else happens, or 0.
func (d *Dispatcher) NextWakeMS() int64 {
	if w, ok := d.wakes.Min(); ok {
		return meta.Sooner(w.at, d.trialWakeMS)
	}
	return d.trialWakeMS
}

// SetTx connects the dispatcher to a new transaction.
func (d *Dispatcher) SetTx(g Granter, w recordWriter) { d.Granter, d.Records = g, w }
