package view

import (
	"github.com/fanfold/fanfold/fsm/batches"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// JobView is a job as users see it.
type JobView struct {
	ID           record.JobID
	Namespace    string
	Workflow     string
	State        record.JobState
	Key          string
	CreatedMS    int64
	FinishedMS   int64 // 0 while it runs
	StartsMS     int64 // while its start time has not come; 0: it has
	CancelReason string
	Error        *TaskError // FAILURE: what ended it
	Schedule     string     // that made it
	TickMS       int64      // of Schedule, unix ms
	Steps        []StepView
	Unique       *batches.UniqueView // nil: none
	Batch        record.BatchID      // zero: none
	Headers      map[string]string
	Undo         *kernel.Undoing   // nil: it never was undone
	UndoOf       record.JobID      // the job that this one undoes; zero: none
	Run          uint64            // how often it has started itself anew
	RunSinceMS   int64             // when it did last; 0: never
	Signals      uint64            // buffered signals, which no step has taken
	Next         record.JobID      // the job that inherited its leftover signals; zero: none
	Halt         *HaltView         // nil: it is not paused, and will not be
	Version      string            // of its tasks, that it is bound to; "": any
	Attributes   map[string]string // that it is found by
	ForkOf       record.JobID      // the job that it goes on from; zero: none
	ForkStep     string            // from which step of that; "": from the beginning
	PartOf       record.JobID      // the job of which it is a step; zero: none
	PartStep     string            // which; "" also when that job is no more
	PartItem     uint64            // of a step with a job for each item: of which, from 1
}

// HaltView is how a job is paused, or before which steps it will be.
type HaltView struct {
	SinceMS int64 // 0: it is not paused
	Reason  string
	At      string   // the step that it was to stop before, and has
	Before  []string // the next ones
}

// TaskError is a failure with its place.
type TaskError struct {
	Step  string
	Shard uint64
	Err   *fsmpb.Error
}

// StepView is a step of a job as users see it. Counts are of tasks: a plain step has one.
type StepView struct {
	Name, Kind, Task string
	State            record.TaskState
	Attempts         uint32 // failed or finished attempts
	Crashes          uint32
	Total            uint64
	Succeeded        uint64
	Dead             uint64
	Discarded        uint64 // items that said that they are not wanted any more
	Started          uint64
	Retrying         uint64
	Pending          uint64
	Worker           string       // plain step, STARTED
	Session          uint64       // plain step, STARTED
	Fence            record.Fence // plain step: of the last attempt
	DueMS            int64        // plain step: RETRY or SCHEDULED, or PENDING with a limit of its wait
	Error            *TaskError
	After            []string
	MaxParallel      uint32 // a map that has begun: how many of its items may run at once
	Tolerate         uint64 // ... and how many may die
}

// TaskView is one task as users see it.
type TaskView struct {
	Step     string
	Shard    uint64
	Fence    record.Fence // of the last attempt
	State    record.TaskState
	Attempts uint32
	Crashes  uint32
	Session  uint64
	Worker   string
	DueMS    int64
	Error    *TaskError
	Saved    uint64 // bytes of its checkpoints
}

// SessionView is a worker's session as users see it.
type SessionView struct {
	ID        uint64
	Namespace string
	Worker    string
	Queues    []QueueSlots
	Kinds     []*fsmpb.TaskKind
	Labels    map[string]string
	OpenedMS  int64
	TTLMS     int64
	Draining  bool
	Away      bool   // its connection has ended: it is granted nothing until it is back
	Shared    uint32 // slots that all its queues share; those of Queues are weights then. 0 = each queue has its own
	Strict    bool   // Shared: the queue of the greatest weight goes first, always
	Version   string // of its tasks; "": it has not said
	Stuck     uint32 // slots held by attempts that have timed out
	Hosting   bool   // it is reserved for running suspects in isolation
}

// Used is how many slots are taken, in all queues.
func (s *SessionView) Used() (used uint32) {
	for _, q := range s.Queues {
		used += q.Used
	}
	return used
}

// QueueSlots are a session's slots in one queue.
type QueueSlots struct {
	Queue    string
	Slots    uint32
	Prefetch uint32 // leases that it may have beyond its slots
	Used     uint32
}

// QueueView is a queue as users see it.
type QueueView struct {
	Namespace, Name string
	Pending         uint64 // waiting tasks; the waiting shards of a map are counted too
	Started         uint64
	Slots, Free     uint64            // of live sessions
	Paused          bool              // it grants nothing
	AgeingMS        int64             // of waiting that are worth one level of priority; -1 = off
	Weights         map[string]uint32 // of partitions; absent = 1
	Jobs            QueueJobs
}

// JobFilter selects jobs; empty fields select all.
type JobFilter struct {
	Namespace string
	Workflow  string
	State     record.JobState
	Scheduled bool    // only jobs whose start time has not come
	Where     *Having // a pointer, so that filters can be compared
	PartOf    record.JobID
}

// Having is attributes that a job has to have.
type Having map[string]string
