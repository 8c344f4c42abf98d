package txn

import (
	"slices"
	"sync/atomic"

	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/nodestats"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/store"
)

// Env is the part of kernel.Machine that transactions use: the store, the state in memory, the
// dispatcher and the hooks. It outlives each Tx.
type Env struct {
	Store    *store.Store
	Disk     job.Committed // Apply's reader of the committed state
	Opts     Options
	Progress progressTracker

	memory
	dispatch.Dispatcher // replaced together with memory
	Hooks               Hooks
	Memory              [MemorySlots]any // the features' in-memory state; replaced when they load

	Releases     releaseLog
	Meters       nodestats.Meters
	JobMeters    nodestats.Meters // see MeterJobEnd
	declarations atomic.Pointer[Declarations]
	Values       *job.ValueCache
}

// memory is everything that the kernel derives from the store or has not yet written to it. After a
// panic it is replaced as a whole (kernel/rollback.go).
type memory struct {
	State        meta.State
	Names        dispatch.Registry                // queues, task kinds and pinned versions
	ranges       map[record.TaskRef][]*LeaseRange // by step, in item order
	timers       timerQueues
	Tx           *Tx
	Writes       store.Buffer                   // the write buffer of Tx; empty if Tx is nil
	EntryWork    nodestats.Work                 // the work done since the current entry began
	tasks        map[record.TaskRef]*taskRecord // shared with Tx; between transactions it holds runningTasks
	runningTasks []*taskRecord                  // records of running tasks, kept between transactions
	checkedTasks []*taskRecord                  // all records of the last transaction, with Options.CheckInvariants

	// Caches of stored records.

	Jobs      map[record.JobID]*job.Job
	LargeJobs job.LRU
	Caches
	knownKeys  knownKeys
	recentData recentData

	RecentIDs recentJobIDs
	lastGraph []byte           // the encoded graph of the latest submission
	lastHash  record.GraphHash // the hash of lastGraph
}

// ResetMemory discards all in-memory state, including the dispatcher and uncommitted writes. The
// caller then loads it from the store.
func (m *Env) ResetMemory() {
	m.memory = memory{
		State: meta.State{Version: meta.Version1}, Names: dispatch.NewRegistry(&m.State),
		ranges: make(map[record.TaskRef][]*LeaseRange), timers: newTimerQueues(),
		Jobs: make(map[record.JobID]*job.Job), Caches: NewCaches(&m.Opts),
	}
	m.Dispatcher = dispatch.New(&m.State, &m.Names, &m.EntryWork)
}

// BeginTx starts a new transaction, m.Tx.
func (m *Env) BeginTx() {
	if m.tasks == nil {
		m.tasks = make(map[record.TaskRef]*taskRecord)
	}
	t := &Tx{Env: m, BaseIndex: m.State.Index}
	t.tasks, t.taskList, t.inheritedTasks = m.tasks, m.runningTasks, len(m.runningTasks)
	m.Tx = t
}

// maxHeldTasks limits the running tasks whose records stay in memory, because each commit visits
// them.
const maxHeldTasks = 1 << 12

// EndTx ends the current transaction. The records of running tasks stay in memory, since most are
// needed again. Buffers that have grown beyond maxBuffer entries are released.
func (m *Env) EndTx(maxBuffer int) {
	t := m.Tx
	m.Writes.Reset(maxBuffer)
	m.checkedTasks = nil
	if m.Opts.CheckInvariants {
		m.checkedTasks = slices.Clone(t.taskList)
	}
	running := t.taskList[:0]
	for _, h := range t.taskList {
		if h.deleted || h.State != record.TaskStarted || len(running) == maxHeldTasks {
			delete(t.tasks, h.ref)
			continue
		}
		h.Dirty, h.fresh = false, false
		running = append(running, h)
	}
	clear(t.taskList[len(running):])
	m.runningTasks = running
	if len(t.taskList) > maxBuffer {
		m.runningTasks, m.tasks = slices.Clone(running), make(map[record.TaskRef]*taskRecord, len(running))
		for _, h := range running {
			m.tasks[h.ref] = h
		}
	}
	for _, l := range t.dirtyLeases {
		l.MarkStored()
	}
	m.Tx = nil
}

// CommittedTasks yields the tasks of maps and folds that the last transaction held in memory, for the
// invariant checker.
func (m *Env) CommittedTasks(yield func(record.TaskRef, *job.Task) bool) {
	all := m.checkedTasks
	if all == nil {
		all = m.runningTasks
	}
	for _, h := range all {
		if !h.deleted && !yield(h.ref, h.Task) {
			return
		}
	}
}
