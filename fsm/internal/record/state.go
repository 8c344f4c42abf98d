package record

// JobState is the state of a job. The numbers are stored: never change or reuse one.
type JobState uint8

// The states of a job.
const (
	JobRunning  JobState = 1
	JobPaused   JobState = 2
	JobSuccess  JobState = 3
	JobFailure  JobState = 4
	JobCanceled JobState = 5
)

var jobStateNames = map[JobState]string{
	JobRunning: "RUNNING", JobPaused: "PAUSED", JobSuccess: "SUCCESS", JobFailure: "FAILURE", JobCanceled: "CANCELED",
}

// String returns the name that users see.
func (s JobState) String() string { return jobStateNames[s] }

// Ended reports whether the state is terminal.
func (s JobState) Ended() bool { return s >= JobSuccess }

// ParseJobState is the inverse of JobState.String.
func ParseJobState(name string) (JobState, bool) {
	for s := JobRunning; s <= JobCanceled; s++ {
		if jobStateNames[s] == name {
			return s, true
		}
	}
	return 0, false
}

// TaskState is the state of a task or step. The numbers are stored: never change or reuse one.
type TaskState uint8

// The states of a task.
const (
	TaskBlocked   TaskState = 1 // waits for its dependencies
	TaskScheduled TaskState = 2 // not yet due
	TaskPending   TaskState = 3 // may be leased now
	TaskStarted   TaskState = 4 // leased to a session
	TaskRetry     TaskState = 5 // an attempt has failed, and the task waits out its backoff
	TaskSuccess   TaskState = 6
	TaskDead      TaskState = 7 // has used up its attempts or reached its crash limit
	TaskCanceled  TaskState = 8
	TaskSkipped   TaskState = 9  // its condition was false, or its job failed before it could run
	TaskExpired   TaskState = 10 // did not start before its deadline
	TaskWaiting   TaskState = 11 // waits for a signal or a child job, or is a suspended function
	TaskUndone    TaskState = 12 // ran, and was then compensated
)

var taskStateNames = map[TaskState]string{
	TaskBlocked: "BLOCKED", TaskScheduled: "SCHEDULED", TaskPending: "PENDING", TaskStarted: "STARTED", TaskRetry: "RETRY",
	TaskSuccess: "SUCCESS", TaskDead: "DEAD", TaskCanceled: "CANCELED", TaskSkipped: "SKIPPED", TaskExpired: "EXPIRED",
	TaskWaiting: "WAITING", TaskUndone: "UNDONE",
}

// String returns the name that users see.
func (s TaskState) String() string { return taskStateNames[s] }

// Ended reports whether the state is terminal.
func (s TaskState) Ended() bool { return s >= TaskSuccess && s != TaskWaiting }

// Move is one legal state transition of a task.
type Move struct {
	From TaskState
	On   string // the command or event that causes it
	To   TaskState
}

// Moves is the state machine of a task. The kernel treats any other transition as a bug and panics.
// A From of 0 means that the task is being created. A test compares this table with the diagram in
// docs/internals/state-machine.md.
var Moves = []Move{
	{0, "SubmitJob", TaskBlocked},
	{0, "Expand", TaskPending},
	{TaskBlocked, "ParentsDone", TaskPending},
	{TaskBlocked, "NotDue", TaskScheduled},
	{TaskScheduled, "Due", TaskPending},
	{TaskPending, "Grant", TaskStarted},
	{TaskStarted, "CompleteTask", TaskSuccess},
	{TaskStarted, "FailTask", TaskRetry},
	{TaskStarted, "FailTask", TaskDead},
	{TaskStarted, "ReleaseTask", TaskPending},
	{TaskStarted, "TimeLimit", TaskRetry},
	{TaskStarted, "TimeLimit", TaskDead},
	{TaskStarted, "WorkerLost", TaskPending},
	{TaskStarted, "WorkerLost", TaskRetry},
	{TaskStarted, "WorkerLost", TaskDead},
	{TaskRetry, "Due", TaskPending},
	{TaskPending, "BadInput", TaskDead},
	{TaskBlocked, "BadInput", TaskDead},
	{TaskScheduled, "BadInput", TaskDead},
	{TaskPending, "CompleteTask", TaskSuccess},
	{TaskBlocked, "CancelJob", TaskCanceled},
	{TaskScheduled, "CancelJob", TaskCanceled},
	{TaskPending, "CancelJob", TaskCanceled},
	{TaskStarted, "CancelJob", TaskCanceled},
	{TaskRetry, "CancelJob", TaskCanceled},
	{TaskStarted, "Discard", TaskCanceled},
	{TaskBlocked, "NotTaken", TaskSkipped},
	{TaskScheduled, "NotTaken", TaskSkipped},
	{TaskCanceled, "NotNeeded", TaskSkipped},
	{TaskDead, "NotNeeded", TaskSkipped},
	{TaskBlocked, "JobEnded", TaskSkipped},
	{TaskScheduled, "JobEnded", TaskSkipped},
	{TaskPending, "Expire", TaskExpired},
	{TaskSuccess, "Undo", TaskUndone},
	{TaskCanceled, "Undo", TaskUndone},
	{TaskUndone, "RetryJob", TaskBlocked},
	{TaskSuccess, "RetryJob", TaskBlocked},
	{TaskDead, "RetryJob", TaskBlocked},
	{TaskCanceled, "RetryJob", TaskBlocked},
	{TaskSkipped, "RetryJob", TaskBlocked},
	{TaskExpired, "RetryJob", TaskBlocked},
	{TaskDead, "RetryJob", TaskPending},
	{TaskCanceled, "RetryJob", TaskPending},
	{TaskExpired, "RetryJob", TaskPending},
	{TaskBlocked, "Await", TaskWaiting},
	{TaskScheduled, "Await", TaskWaiting},
	{TaskStarted, "Suspend", TaskWaiting},
	{TaskWaiting, "Resume", TaskPending},
	{TaskWaiting, "Signal", TaskSuccess},
	{TaskWaiting, "TimeLimit", TaskSuccess},
	{TaskWaiting, "TimeLimit", TaskDead},
	{TaskWaiting, "CancelJob", TaskCanceled},
	{TaskBlocked, "EmptyList", TaskSuccess},
	{TaskScheduled, "EmptyList", TaskSuccess},
	{TaskPending, "ChangeInput", TaskBlocked},
	{TaskPending, "AvoidWorker", TaskRetry},
}

// ParseTaskState is the inverse of TaskState.String.
func ParseTaskState(name string) (TaskState, bool) {
	for s := TaskBlocked; s <= TaskUndone; s++ {
		if taskStateNames[s] == name {
			return s, true
		}
	}
	return 0, false
}

// LegalMove reports whether Moves contains a transition between the two states.
func LegalMove(from, to TaskState) bool {
	for _, m := range Moves {
		if m.From == from && m.To == to {
			return true
		}
	}
	return false
}

// BatchID identifies a batch. Like a job ID, it is a ULID.
type BatchID = JobID

// BatchState is the state of a batch. The numbers are stored: never change or reuse one.
type BatchState uint8

// The states of a batch.
const (
	BatchOpen     BatchState = 1 // accepts jobs, and cannot finish until it is closed
	BatchClosed   BatchState = 2 // finishes when its last job has ended
	BatchComplete BatchState = 3 // all jobs have ended, and some did not succeed
	BatchSuccess  BatchState = 4 // all jobs have succeeded
	BatchCanceled BatchState = 5
	BatchExpired  BatchState = 6
)

var batchStateNames = map[BatchState]string{
	BatchOpen: "OPEN", BatchClosed: "CLOSED", BatchComplete: "COMPLETE", BatchSuccess: "SUCCESS",
	BatchCanceled: "CANCELED", BatchExpired: "EXPIRED",
}

// String returns the name that users see.
func (s BatchState) String() string { return batchStateNames[s] }

// Ended reports whether all of the batch's jobs have ended.
func (s BatchState) Ended() bool { return s >= BatchComplete }

// ParseBatchState is the inverse of BatchState.String.
func ParseBatchState(name string) (BatchState, bool) {
	for s := BatchOpen; s <= BatchExpired; s++ {
		if batchStateNames[s] == name {
			return s, true
		}
	}
	return 0, false
}
