package job

import (
	"strings"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
)

// Job is one execution of a workflow. Times are elapsed times in unix milliseconds unless noted.
//
// A retry of the job starts a new Round. A step whose delay has already passed does not wait for it
// again.
type Job struct {
	ID             record.JobID
	Namespace      string
	Graph          record.GraphHash
	State          record.JobState
	ByWall         bool // NotBefore is a wall time that has not come yet (workflow/start_time.go)
	Failed         bool // FailedAt says which task ended the job
	Logged         bool // the job's task log has entries
	HasPauseRecord bool // the job has a PauseState
	HasViews       bool // a task has published a view (worker/publish.go)
	Streams        bool // a task of the job or of a descendant has appended to an output stream
	InputChanged   bool // the input of the job or of a task was changed after submission
	NoPrefetch     bool // its steps with a crash limit of 1 are not prefetched; from VersionAnnounce
	StableIDs      bool // its family started from VersionStableIDs on; see submit.StableID
	CreatedMS      int64
	NotBefore      int64 // the earliest start; 0 = at once. A wall time if ByWall is set
	FinishedMS     int64
	RetainMS       int64
	PurgeMS        int64  // when the ended job will be purged
	Key            string // the user's idempotency key
	Reason         string // why the job was canceled or stopped
	FailedAt       record.TaskRef
	Left           uint32 // steps that are not done
	Round          uint32 // counts retries and continue-as-new runs; part of the jitter seed

	Blobs uint32 // number of blobs that the job owns
	Bytes uint64 // size of its input and results

	DeadlineMS int64 // when the job times out; 0 = never; while paused, minus the remaining time

	Raw  []byte            // Opts in encoded form; nil = none
	Opts *fsmpb.JobOptions // never nil

	Steps []Step
	InlineValues

	// The remaining fields are not stored.

	PinID        uint32          // ID of the pinned version; 0: any worker may run its tasks
	Dirty        bool            // the header or the first block has to be written
	Listed       bool            // the job is in txn.Tx.Jobs
	Begun        bool            // package unique has recorded the job's start
	Purged       bool            // the job was deleted, but is still in the cache
	EmptyParts   uint8           // parts of its data that are known to have no keys; see txn/known_keys.go
	Plan         *Plan           // derived from Graph and Namespace
	Groups       []*Group        // by step; nil until read
	DirtyBlocks  map[uint32]bool // the other step blocks that have to be written
	ChangedIndex uint64          // the last entry that listed the job in txn.Result.Touched
	Memo         *EntryMemo
	LRU          lruLinks
}

// Step is the state of one step of a job. For a map or fold, Task holds the state of the step as a
// whole, and a Group holds the rest.
type Step struct {
	Task
	Waiting uint32 // dependencies that are not done
	StepHistory
	Place Place
	// V12Rules selects the Go SDK's rules of meta.VersionStepRules for the step's sub-steps or
	// journal. See txn.Tx.GetsV12Rules.
	V12Rules bool
	// LacksDefaults is set until the step's first lease if no worker had announced its task when the job
	// was created. It is false before meta.VersionLateDefaults.
	LacksDefaults bool
	// OtherTypes says that the step, or one that it reads, was granted to a worker whose Go types are not
	// those of the graph. It is false before meta.VersionRenamedFields.
	OtherTypes bool
}

// Ref returns the reference to a step, which for a plain step is also that to its task.
func (j *Job) Ref(step uint32) record.TaskRef { return record.TaskRef{Job: j.ID, Step: step} }

// Touch marks the record that contains a step as dirty.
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

// Priority returns the priority of a step's tasks, from 1 (highest) to 10. The job's priority
// overrides the step's.
func (j *Job) Priority(sp *StepPlan) uint8 {
	if p := j.Opts.Priority; p > 0 {
		return uint8(p)
	}
	return sp.Priority
}

// PlaceInParent returns the step, item or call of its parent that a child job was created for. ok
// is false for a job without a parent. The result is unrelated to the type Place, which orders a
// queue.
func (j *Job) PlaceInParent() (at record.TaskRef, ok bool) {
	at.Job, ok = record.JobIDOf(j.Opts.Parent)
	at.Step, at.Shard = j.Opts.ParentStep, j.Opts.ParentItem
	return at, ok
}

// IsDone reports whether a step of a running job in state s has stopped blocking its dependents. In
// a running job, only the loser of a race can be UNDONE.
func IsDone(s record.TaskState) bool {
	return s == record.TaskSuccess || s == record.TaskSkipped || s == record.TaskUndone
}

// DerivedID returns the ID of a job that the cluster creates itself. Like every ULID it starts with
// the time, so the job is listed in order of creation. The rest is a hash of the cause, so every
// replica derives the same ID and the job is never created twice.
func DerivedID(wallMS int64, cause ...string) (id record.JobID) {
	h := record.KeyHashOf(cause...)
	copy(id[:], record.BigEndian.AppendUint64(nil, uint64(wallMS))[2:])
	copy(id[6:], h[:10])
	return id
}

// KeyStepPart returns the prefix of a step's keys in one part of its job's data.
func KeyStepPart(id record.JobID, part byte, step uint32) []byte {
	return record.BigEndian.AppendUint32(record.KeyData(id, part), step)
}

// KeyInputOverride returns the key of the input that an operator has set for one task.
func KeyInputOverride(id record.JobID, step uint32) []byte {
	return record.BigEndian.AppendUint32(record.KeyData(id, record.PartOther), step)
}

// Causes for revoking a lease, as they are reported to workers.
const (
	CauseCanceled = "JOB_CANCELED"
	CauseFailed   = "JOB_FAILED"
	CauseExpired  = "JOB_EXPIRED"
	CauseTimeout  = "TIMEOUT"
)

// CausePurged is the cancel reason of a job that PurgeQueue canceled, and the cause for revoking
// its leases.
const CausePurged = "QUEUE_PURGED"

// CauseNotNeeded is the cause for revoking an attempt whose result is not needed because other
// attempts or tasks have succeeded.
const CauseNotNeeded = "NOT_NEEDED"

// StateAfterJobEnd returns the final state of an unfinished task in state s when its job ends. If
// the job was canceled or purged, that is CANCELED. Otherwise tasks that never became runnable are
// SKIPPED, queued tasks of an expired job are EXPIRED, and the rest are CANCELED.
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

// CancelReason returns the reason given for canceling the job. It is empty for a failed job, which
// has an error instead.
func (j *Job) CancelReason() string {
	if j.State == record.JobFailure {
		return ""
	}
	return j.Reason
}

// EndReason explains why the job ended, for the workers whose attempts are revoked.
func (j *Job) EndReason(g *dag.Graph) string {
	if j.Failed && j.Reason == "" {
		return "step " + g.Step(dag.StepID(j.FailedAt.Step)).Name + " has failed"
	}
	return j.Reason
}

// Prefixes of Job.Reason for a quarantined job. They are stored and matched, so they must not
// change.
const (
	ReasonQuarantined = "internal error: the job was quarantined; the log of any node has the details"
	ReasonDamaged     = ReasonQuarantined + ". Its records are damaged, so it cannot be retried"
)

// Quarantined reports whether the job has failed because of an internal error.
func (j *Job) Quarantined() bool {
	return j.State == record.JobFailure && strings.HasPrefix(j.Reason, ReasonQuarantined)
}

// RefuseDamaged rejects running a job again if it was quarantined with damaged records. Otherwise
// it returns nil.
func RefuseDamaged(j *Job) *refusal.Refusal {
	if j.State != record.JobFailure || !strings.HasPrefix(j.Reason, ReasonDamaged) {
		return nil
	}
	return refusal.New(refusal.CodeConflict, "job %s was quarantined with damaged records and cannot be retried or forked from a step: submit it again", j.ID)
}

// MayRetry rejects the retry of a job that is running, has succeeded, or has damaged records.
func (j *Job) MayRetry() *refusal.Refusal {
	switch {
	case !j.State.Ended():
		return refusal.New(refusal.CodeNotEnded, "job %s is running: only a failed or canceled job can be retried; cancel it first", j.ID)
	case j.State == record.JobSuccess:
		return refusal.New(refusal.CodeConflict, "job %s has succeeded: submit a new job to run it again", j.ID)
	}
	return RefuseDamaged(j)
}
