package txn

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/record"
)

// hooks is all that stands on the kernel. The kernel knows none of them by name: what a command or a timer does, and who has a stake in
// the turns of a job's life, it asks here. Package fsm lists them, each list in one place and in a fixed order.
type hooks interface {
	// run applies a command; known is false for a kind that this binary does not have.
	Run(t *Tx, c *fsmpb.Command) (a Answer, known bool)
	// fire does what is due.
	Fire(t *Tx, d record.Duty, ref record.TaskRef)
	// load reads what features keep in memory, and flush writes what has changed there.
	Flush(t *Tx)
	// WallSetBack is called when the wall clock shows an earlier time than in the entry before.
	WallSetBack(t *Tx)
	// Upgraded is called when the cluster's version has been raised.
	Upgraded(t *Tx, from uint32)
	// Recount recomputes the job counters that features keep.
	Recount(t *Tx)
	// DescribeTimer returns the name of a timer kind, as incidents store it, and what its reference names.
	DescribeTimer(d record.Duty) (name string, owner TimerOwner)
	// TimerSubject names what a timer that belongs to no job is for.
	TimerSubject(t *Tx, d record.Duty, ref record.TaskRef) string

	// admit decides on a submission that is valid by itself, before anything of it is stored. done: the
	// answer is final, and no job is made.
	Admit(t *Tx, id record.JobID, c *fsmpb.SubmitJob, o *fsmpb.JobOptions, from Origin) (a Answer, done bool)
	// JobCreated is called when a job has its record and has not started yet.
	JobCreated(t *Tx, j *job.Job)
	// JobDue is asked when a job's start time has come. held: something else has to come first, and starts it.
	JobDue(t *Tx, j *job.Job) (held bool)
	// JobHeld says the same at any time.
	JobHeld(t *Tx, j *job.Job) bool
	// AtQuota reports whether the cluster or a namespace has as many unfinished jobs as it may.
	AtQuota(t *Tx, namespace string) bool
	// JobGranted is called when a task of a job is leased.
	JobGranted(t *Tx, j *job.Job)
	// TaskDead is called when a task is dead: its attempts or crashes are used up, or its error is permanent.
	TaskDead(t *Tx, j *job.Job, ref record.TaskRef, tk *job.Task, e *fsmpb.Error)
	// StepWaits is called when a step begins to wait for something other than a worker. What ends the wait is Arrived, perhaps at once.
	StepWaits(t *Tx, j *job.Job, i uint32)
	// WaitOver is called when such a wait ends without it.
	WaitOver(t *Tx, j *job.Job, i uint32)
	// WaitJudged is called for each signal wait that succeeded in the region of a race that is being
	// decided. interrupted: its branch was still running, and loses.
	WaitJudged(t *Tx, j *job.Job, i, race uint32, interrupted bool)
	// RunEnded is called from VersionPromptAgain on, before a job that continues as new drops the
	// data of its run. It reports whether the run has consumed a signal.
	RunEnded(t *Tx, j *job.Job) (consumed bool)
	// JobEnded is called when a job has reached a terminal state.
	JobEnded(t *Tx, j *job.Job)
	// JobSettled is called once for each end of a job: after JobEnded, or when the compensation
	// that the end started has finished or is stuck.
	JobSettled(t *Tx, j *job.Job)
	// RaceDecided is called when a race of a running job that may need compensation is over.
	RaceDecided(t *Tx, j *job.Job)
	// LosersPending reports whether a job must wait for the losers of its races to be compensated.
	// ResumeLater ends the wait.
	LosersPending(t *Tx, j *job.Job) bool
	// StepCleared is called when a retry makes a step that waits start clean, before its result is
	// removed. The job is RUNNING, but is not yet in its queue's usage.
	StepCleared(t *Tx, j *job.Job, i uint32)
	// MayReopen decides whether RetryJob may make an ended job run again. It changes nothing.
	MayReopen(t *Tx, j *job.Job) *refusal.Refusal
	// EndUndone is called when an ended job is removed, or is about to run again; it still has the time of its end.
	EndUndone(t *Tx, j *job.Job)
	// JobPurged is called when an ended job is about to be removed, with all that it has.
	JobPurged(t *Tx, j *job.Job)
	// JobReopened is called when RetryJob makes an ended job run again, before it starts.
	JobReopened(t *Tx, j *job.Job)
}

// What features keep in memory, by number: Machine.Memory has it, and for a check Checker.Memory.
const (
	MemoryWebhooks = iota
	MemorySchedules
	MemoryBatches
	MemoryUnique
	MemoryDead
	MemoryTokens
	MemoryAudit
	MemoryNamespaces
	MemorySignals
	MemorySlots
)

// Origin is who asks for a job. The bounds of queues and of the cluster are for those outside.
type Origin uint8

const (
	FromCluster Origin = iota // a promise that was given before, such as the callback of a batch
	FromCaller
	FromWebhook // a webhook's, which may never come again: there is room for it beyond the bounds
)
