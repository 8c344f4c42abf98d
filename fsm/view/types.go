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
	FinishedMS   int64 // 0 until the job has ended
	StartsMS     int64 // its start time while that is in the future; otherwise 0
	CancelReason string
	Error        *TaskError // in FAILURE: the error that ended it
	Schedule     string     // the schedule that created it, if any
	TickMS       int64      // the time of that scheduled run, in Unix ms
	Steps        []StepView
	Unique       *batches.UniqueView // its unique key; nil if none
	Batch        record.BatchID      // zero if none
	Headers      map[string]string
	Undo         *kernel.Undoing   // its compensation; nil if none
	UndoOf       record.JobID      // the job that this one compensates; zero if none
	Run          uint64            // how often it has continued as new
	RunSinceMS   int64             // when it last did; 0 if never
	Signals      uint64            // buffered signals that no step has received
	Next         record.JobID      // the job that inherited its unconsumed signals; zero if none
	Halt         *HaltView         // nil unless it is paused or will pause before a step
	Version      string            // the worker version that it is pinned to; "" if none
	Attributes   map[string]string // search attributes
	ForkOf       record.JobID      // the job that it was forked from; zero if none
	ForkStep     string            // the step at which it was forked; "" for the beginning
	PartOf       record.JobID      // its parent job; zero if none
	PartStep     string            // the parent's step; "" if the parent was purged
	PartItem     uint64            // the item of that step, from 1; 0 if the step has one child
}

// HaltView describes a job's current pause, and the steps before which it will pause.
type HaltView struct {
	SinceMS int64 // 0 if it is not paused
	Reason  string
	At      string   // the step before which it has paused, if any
	Before  []string // the steps before which it will pause
}

// TaskError is an error together with the task in which it occurred.
type TaskError struct {
	Step  string
	Shard uint64
	Err   *fsmpb.Error
}

// StepView is a step of a job as users see it. The counters count tasks, of which a plain step has
// one.
type StepView struct {
	Name, Kind, Task string
	State            record.TaskState
	Attempts         uint32 // failed or finished attempts
	Crashes          uint32
	Total            uint64
	Succeeded        uint64
	Dead             uint64
	Discarded        uint64 // items whose handler discarded them
	Started          uint64
	Retrying         uint64
	Pending          uint64
	Worker           string       // plain step, STARTED
	Session          uint64       // plain step, STARTED
	Fence            record.Fence // plain step: fencing token of the last attempt
	DueMS            int64        // plain step: end of its backoff or delay, or its queue timeout
	Error            *TaskError
	After            []string
	MaxParallel      uint32 // a map that has started: how many items may run at once
	Tolerate         uint64 // a map that has started: how many items may fail
}

// TaskView is one task as users see it.
type TaskView struct {
	Step     string
	Shard    uint64
	Fence    record.Fence // fencing token of the last attempt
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
	Away      bool   // disconnected: it gets no tasks until it reconnects
	Shared    uint32 // if nonzero, slots shared by all queues; Queues then has weights as Slots
	Strict    bool   // with Shared: the queue with the greatest weight always goes first
	Version   string // the worker's version; "" if it gave none
	Stuck     uint32 // slots held by attempts that have timed out
	Hosting   bool   // reserved for isolating tasks that are suspected of crashing workers
}

// Used returns the number of occupied slots in all queues.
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
	Prefetch uint32 // leases that it may hold beyond its slots
	Used     uint32
}

// QueueView is a queue as users see it.
type QueueView struct {
	Namespace, Name string
	Pending         uint64 // waiting tasks, including the waiting items of maps
	Started         uint64
	Slots, Free     uint64            // of live sessions
	Paused          bool              // it dispatches no tasks
	AgeingMS        int64             // waiting time that raises a task by one priority level; -1 = off
	Weights         map[string]uint32 // weights of partitions; the default is 1
	Jobs            QueueJobs
}

// JobFilter selects jobs. An empty field matches all.
type JobFilter struct {
	Namespace string
	Workflow  string
	State     record.JobState
	Scheduled bool    // only jobs whose start time has not come
	Where     *Having // a pointer, so that JobFilter stays comparable
	PartOf    record.JobID
}

// Having lists the attribute values that a job must have.
type Having map[string]string
