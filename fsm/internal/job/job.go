package job

import (
	"strings"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/record"
)

// Job is a run of a workflow.
type Job struct {
	ID             record.JobID
	Namespace      string
	Graph          record.GraphHash
	State          record.JobState
	ByWall         bool // NotBefore is a wall time, and has not come (start_time.go)
	Failed         bool // FailedAt says which task ended the job
	Logged         bool // its tasks have written to its log
	HasPauseRecord bool // it has a Halt
	HasViews       bool // it has Shown something
	InputChanged   bool // it has another input than it was submitted with, or a task has one of its own
	NoPrefetch     bool // its steps with a crash limit of 1 are not prefetched; from VersionAnnounce
	CreatedMS      int64
	NotBefore      int64 // unix ms; 0 = at once. An elapsed time, unless ByWall
	FinishedMS     int64
	RetainMS       int64
	PurgeMS        int64  // when it will be purged, once it has ended
	Key            string // the user's idempotency key
	Reason         string // of the cancel
	FailedAt       record.TaskRef
	Left           uint32 // steps that are not done
	Round          uint32 // how often RetryJob ran: part of the jitter's seed; what could begin then does not wait for its delay again

	Blobs uint32 // uploads that it owns
	Bytes uint64 // of its input and results

	DeadlineMS int64 // when it is out of time, unix ms; 0 = never

	Raw  []byte            // opts as they were submitted; nil = none
	Opts *fsmpb.JobOptions // never nil

	Steps []Step
	InlineValues

	// What follows is not stored.

	PinID        uint32 // number of the version that it is bound to; 0: any worker runs its tasks
	Dirty        bool   // the header or the first block has to be written
	Listed       bool   // in Tx.Jobs
	Begun        bool   // its unique key knows that it has started
	Purged       bool
	Plan         *Plan           // derived from graph and namespace
	Groups       []*Group        // by step; nil until read
	DirtyBlocks  map[uint32]bool // further blocks that have to be written
	ChangedIndex uint64          // the last entry whose result says that the job has changed
	Memo         *EntryMemo
	LRU          lruLinks
}

// Step is a step of a job. For a map or fold step the task's state is the step's, and its group
// record holds the rest.
type Step struct {
	Task
	Waiting uint32 // dependencies that are not done
	StepHistory
}

func (j *Job) Ref(step uint32) record.TaskRef { return record.TaskRef{Job: j.ID, Step: step} }

// Touch marks the record of a step for writing.
func (j *Job) Touch(step uint32) {
	if step < blockSteps {
		j.Dirty = true
		return
	}
	if j.DirtyBlocks == nil {
		j.DirtyBlocks = make(map[uint32]bool)
	}
	j.DirtyBlocks[step/blockSteps] = true
}

// Altered reports whether the input of the job or of one of its tasks was changed.
func (j *Job) Altered() bool { return j.InputChanged }

// Priority of a job's task: 1 (first) to 10.
func (j *Job) Priority(sp *StepPlan) uint8 {
	if p := j.Opts.Priority; p > 0 {
		return uint8(p)
	}
	return sp.Priority
}

// PlaceInParent returns the step or item of its parent that a child job was created for.
func (j *Job) PlaceInParent() (at record.TaskRef, ok bool) {
	at.Job, ok = record.JobIDOf(j.Opts.Parent)
	at.Step, at.Shard = j.Opts.ParentStep, j.Opts.ParentItem
	return at, ok
}

// IsDone reports whether a step of a job that runs holds nothing up any more. In such a job
// only the loser of a race can be UNDONE.
func IsDone(s record.TaskState) bool {
	return s == record.TaskSuccess || s == record.TaskSkipped || s == record.TaskUndone
}

// DerivedID is the id of a job that the machine makes by itself: the time in front, as in every ULID, so
// that it is listed among its contemporaries, and behind it a hash of its cause, so that it is the same
// on every replica and never made twice.
func DerivedID(wallMS int64, cause ...string) (id record.JobID) {
	h := record.KeyHashOf(cause...)
	copy(id[:], record.BigEndian.AppendUint64(nil, uint64(wallMS))[2:])
	copy(id[6:], h[:10])
	return id
}

// KeyStepPart is the prefix of a step's keys in one part of its job's data.
func KeyStepPart(id record.JobID, part byte, step uint32) []byte {
	return record.BigEndian.AppendUint32(record.KeyData(id, part), step)
}

// KeyInputOverride holds the input that an operator has set for one task.
func KeyInputOverride(id record.JobID, step uint32) []byte {
	return record.BigEndian.AppendUint32(record.KeyData(id, record.PartOther), step)
}

// Causes of a revoke, as workers hear them.
const (
	CauseCanceled = "JOB_CANCELED"
	CauseFailed   = "JOB_FAILED"
	CauseExpired  = "JOB_EXPIRED"
	CauseTimeout  = "TIMEOUT"
)

// CausePurged is the reason of a job that was canceled by PurgeQueue, and the cause at its tasks.
const CausePurged = "QUEUE_PURGED"

// CauseNotNeeded is the cause of a revoke: others were enough.
const CauseNotNeeded = "NOT_NEEDED"

// StateAfterJobEnd is the state of a task that its job's end leaves without work. On a cancel all are CANCELED. When
// the job failed or expired, those that never became runnable are SKIPPED: nobody stopped them.
func StateAfterJobEnd(s record.TaskState, cause string) record.TaskState {
	switch {
	case cause == CauseCanceled || cause == CausePurged:
		return record.TaskCanceled
	case s == record.TaskBlocked || s == record.TaskScheduled:
		return record.TaskSkipped
	case s == record.TaskPending && cause == CauseExpired:
		return record.TaskExpired
	}
	return record.TaskCanceled
}

// CancelReason is what a canceler wrote. A job that failed has an error instead.
func (j *Job) CancelReason() string {
	if j.State == record.JobFailure {
		return ""
	}
	return j.Reason
}

// EndReason is why a job is not to go on, for the workers that run parts of it.
func (j *Job) EndReason(g *dag.Graph) string {
	if j.Failed && j.Reason == "" {
		return "step " + g.Step(dag.StepID(j.FailedAt.Step)).Name + " has failed"
	}
	return j.Reason
}

const (
	ReasonQuarantined = "internal error: the job was quarantined; the log of any node has the details"
	ReasonDamaged     = ReasonQuarantined + ". Its records are damaged, so it cannot be retried"
)

// Quarantined reports whether the job has failed because of an internal error.
func (j *Job) Quarantined() bool {
	return j.State == record.JobFailure && strings.HasPrefix(j.Reason, ReasonQuarantined)
}

// RefuseDamaged refuses to run a job again that was quarantined with damaged records.
func RefuseDamaged(j *Job) *refusal.Refusal {
	if j.State != record.JobFailure || !strings.HasPrefix(j.Reason, ReasonDamaged) {
		return nil
	}
	return refusal.New(refusal.CodeConflict, "job %s was quarantined with damaged records and cannot be retried or forked from a step: submit it again", j.ID)
}

// MayRetry rejects the retry of a job that has not failed and was not canceled, or is damaged.
func (j *Job) MayRetry() *refusal.Refusal {
	switch {
	case !j.State.Ended():
		return refusal.New(refusal.CodeNotEnded, "job %s is running: only a failed or canceled job can be retried; cancel it first", j.ID)
	case j.State == record.JobSuccess:
		return refusal.New(refusal.CodeConflict, "job %s has succeeded: submit a new job to run it again", j.ID)
	}
	return RefuseDamaged(j)
}
