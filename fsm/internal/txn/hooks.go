package txn

import (
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
)

// Hooks is how the kernel calls the features built on it, which it cannot import: to run commands
// and timers, and to report events in a job's life cycle. Package fsm lists the features for each
// hook in one place and in a fixed order.
type Hooks interface {
	// Run applies a command. known is false if this binary does not support its kind.
	Run(t *Tx, c *fsmpb.Command) (a Answer, known bool)
	// Fire runs a timer that is due.
	Fire(t *Tx, d record.TimerKind, ref record.TaskRef)
	// Flush writes the changes that features hold in memory.
	Flush(t *Tx)
	// WallSetBack is called when an entry's wall time is earlier than that of the previous entry.
	WallSetBack(t *Tx)
	// Upgraded is called when the cluster's version has been raised.
	Upgraded(t *Tx, from uint32)
	// Recount recomputes the job counters that features keep.
	Recount(t *Tx)
	// DescribeTimer returns the name of a timer kind, as incidents store it, and what such a
	// timer's Ref refers to.
	DescribeTimer(d record.TimerKind) (name string, owner TimerOwner)
	// TimerSubject describes, for an incident, the subject of a timer that belongs to no job.
	TimerSubject(t *Tx, d record.TimerKind, ref record.TaskRef) string

	// Admit decides whether a valid submission creates a job, before anything is stored. If done is
	// true, the answer is final and no job is created.
	Admit(t *Tx, id record.JobID, c *fsmpb.SubmitJob, o *fsmpb.JobOptions, from Origin) (a Answer, done bool)
	// JobCreated is called when a job has its record and has not started yet.
	JobCreated(t *Tx, j *job.Job)
	// JobDue is called when a job's start time has come. If held is true, a feature delays the job,
	// and will start it later.
	JobDue(t *Tx, j *job.Job) (held bool)
	// JobHeld reports whether a feature is delaying a job's start. Unlike JobDue, it may be called
	// at any time.
	JobHeld(t *Tx, j *job.Job) bool
	// AtQuota reports whether the cluster or a namespace has reached its quota of unfinished jobs.
	AtQuota(t *Tx, namespace string) bool
	// JobGranted is called when a task of a job is leased.
	JobGranted(t *Tx, j *job.Job)
	// PeekSignals returns up to limit of a job's oldest buffered signals.
	PeekSignals(t *Tx, j *job.Job, limit int) []job.BufferedSignal
	// TaskDead is called when a task fails for good: it has used up its attempts or its crash
	// limit, or its error is permanent.
	TaskDead(t *Tx, j *job.Job, ref record.TaskRef, tk *job.Task, e *fsmpb.Error)
	// StepWaits is called when a step starts to wait for something other than a worker, such as a
	// signal or a child job. The feature ends the wait with workflow.CompleteWait, possibly during
	// this call.
	StepWaits(t *Tx, j *job.Job, i uint32)
	// WaitOver is called when such a wait is abandoned before its value has arrived, and when the
	// step of a durable function finishes.
	WaitOver(t *Tx, j *job.Job, i uint32)
	// WaitJudged is called when a race is decided, for each signal wait in its branches that has
	// succeeded. interrupted means that the wait's branch was still running, and has lost.
	WaitJudged(t *Tx, j *job.Job, i, race uint32, interrupted bool)
	// Reply is called with the replies to requests that a task of j has reported, before the report
	// has any other effect on the job. Precondition: job.CheckReplies has accepted them.
	Reply(t *Tx, j *job.Job, replies []*fsmpb.Reply)
	// FieldMissing is called when a condition tests a field that the result of step i lacks, although
	// the result's type always writes it.
	FieldMissing(t *Tx, j *job.Job, i uint32, field string)
	// RunEnded is called from VersionPromptAgain on, before a job that continues as new drops the
	// data of its run. It reports whether the run has consumed a signal.
	RunEnded(t *Tx, j *job.Job) (consumed bool)
	// JobEnded is called when a job has reached a terminal state.
	JobEnded(t *Tx, j *job.Job)
	// JobSettled is called once each time a job ends: right after JobEnded or, if the end starts a
	// compensation, when that has finished or is stuck.
	JobSettled(t *Tx, j *job.Job)
	// RaceDecided is called when a race is decided in a running job that may need compensation,
	// and when such a job continues without tasks that have UndoUncertain.
	RaceDecided(t *Tx, j *job.Job)
	// LosersPending reports whether a job must wait for those losers or tasks to be compensated.
	// The feature resumes the job with Tx.DeferToNextEntry.
	LosersPending(t *Tx, j *job.Job) bool
	// StepCleared is called when a retry resets a signal or child job step, before its result is
	// removed. The job is RUNNING, but is not yet counted in its queue's usage.
	StepCleared(t *Tx, j *job.Job, i uint32)
	// FunctionRerun is called when a retry is about to run a durable function again. The job is as
	// for StepCleared.
	FunctionRerun(t *Tx, j *job.Job, i uint32, action dag.RerunAction)
	// FunctionRepaired follows FunctionRerun if the retry repairs the function.
	FunctionRepaired(t *Tx, j *job.Job, i uint32, r *job.JournalRepair)
	// NoEffectConfirmed is called when an operator's retry of j says that a step has had no effect
	// under a key. label is the operator's name for the step.
	NoEffectConfirmed(t *Tx, j *job.Job, label, key string)
	// MayReopen decides whether RetryJob may make an ended job run again. It changes nothing.
	MayReopen(t *Tx, j *job.Job) *refusal.Refusal
	// FamilyResumed is called when a child job or compensation job is retried alone while its
	// family is idle. The top-level job takes its unique key and its place in its schedule again.
	FamilyResumed(t *Tx, top *job.Job)
	// EndUndone is called before an ended job is purged or retried, while it still has its end
	// time. Features revert what they recorded in JobEnded.
	EndUndone(t *Tx, j *job.Job)
	// JobPurged is called before an ended job and all its data are deleted.
	JobPurged(t *Tx, j *job.Job)
	// JobReopened is called when RetryJob makes an ended job run again, before it starts.
	JobReopened(t *Tx, j *job.Job)
}

// Indexes into Env.Memory, one for each feature that keeps state in memory. kernel.Checker.Memory
// uses the same indexes.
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

// Origin says who submits a job. Queue and cluster quotas apply only to submissions from outside
// the cluster.
type Origin uint8

const (
	FromCluster Origin = iota // work that was accepted earlier, such as the callback of a batch
	FromCaller
	FromWebhook  // may exceed the quotas by a margin, because the message may never be resent
	FromFunction // a caller that may use the same margin; see journal.QuotaExemption
)
