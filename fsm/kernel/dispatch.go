package kernel

import (
	"github.com/fanfold/fanfold/fsm/internal/ordered"
	"github.com/fanfold/fanfold/fsm/record"
)

// dispatcher decides which worker runs which task next. It owns the lanes, fairness, limits and
// sessions (dispatch_*.go), and reaches jobs only through jobLifecycle. Its decisions depend on the
// stored state alone, so a restarted replica makes the same ones.
//
// It is not a package because Queue, Kind, Session and Limit are released names whose unexported
// fields it shares with the life cycle of jobs. TestDispatch_DoesNotReferToJobs keeps the boundary.
type dispatcher struct {
	jobs    jobLifecycle // nil before the first Apply
	records recordWriter
	state   *State
	names   *names
	work    *Work

	Limits     []*Limit // by ID, ascending
	Expiries   ordered.Set[Expiry]
	taskLimits int // limits that span queues
	pauses     map[pauseKey]int64
	wakes      ordered.Set[*wake]

	parts      map[uint64]*partition
	dirtyParts []*partition // changed in this entry

	sessions      map[uint64]*Session
	nonces        map[string]uint64 // to session IDs
	sharing       []*Session        // with shared slots, by ID
	dirtySessions []*Session        // changed in this entry
	leases        int               // of all sessions

	hosts       []*Session // reserved for trials, by ID
	trialQueues []uint32   // in which suspects may wait for a trial, ascending
	trialWakeMS int64      // when matchTrials has to run again; 0: never

	checks []uint32 // queues that match examines, ascending
	again  []uint32 // queues that were marked since match began its round
	more   bool     // this entry had to leave grants for the next
	epoch  uint64   // changes when a class may have gained or lost a worker or a limit

	// Scratch space.
	free, groups []*slotGroup
	picks        []pick
}

// jobLifecycle is everything that dispatch needs from jobs. Tx implements it (grant.go).
type jobLifecycle interface {
	// readLane returns up to n stored tasks of a lane that follow an item.
	readLane(l *lane, after item, n int) []item
	// grant leases the task at the head of a lane to a session.
	grant(from *lane, head item, g *slotGroup)
	// grantSome is grant, but may lease several items of a map at once.
	grantSome(q *Queue, from *lane, head item, g *slotGroup)
	// grantedEnough reports whether further grants have to wait for the next entry.
	grantedEnough() bool
	// upcomingFence returns the fencing token that the next grant will have.
	upcomingFence() record.Fence
	// trialLengthMS returns how long the suspect at the head of a lane has to run alone.
	trialLengthMS(from *lane, head item) int64
	// beginChoice and endChoice enclose a choice, so that a panic in it is blamed on the queue.
	beginChoice(q *Queue)
	endChoice()
}

// recordWriter stores the records of limiters, partitions and sessions.
type recordWriter interface {
	Set(key, value []byte)
	Del(key []byte)
}

func newDispatcher(state *State, names *names, work *Work) dispatcher {
	return dispatcher{
		state: state, names: names, work: work, Expiries: newExpiries(), wakes: newWakes(),
		pauses: make(map[pauseKey]int64), parts: make(map[uint64]*partition),
		sessions: make(map[uint64]*Session), nonces: make(map[string]uint64),
	}
}

// dispatch gives runnable tasks to free slots, and reports whether it had to leave some.
func (d *dispatcher) dispatch() (more bool) {
	d.more = false
	d.match()
	return d.more
}

// endEntry writes the sessions and partitions that the entry has changed.
func (d *dispatcher) endEntry() {
	d.flushSessions()
	d.flushPartitions()
}

// nextWakeMS returns when dispatch has to run again even if nothing else happens, or 0.
func (d *dispatcher) nextWakeMS() int64 {
	if w, ok := d.wakes.Min(); ok {
		return sooner(w.at, d.trialWakeMS)
	}
	return d.trialWakeMS
}
