package quarantine

import (
	"slices"
	"strings"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// A quarantined job is a failed job with a fixed reason. It needs no record or flag of its own, so
// a node that still runs the previous release can read a state that contains one.
//
// The faulty operation was rolled back, so the job's records are usually intact. The job then fails
// as it would on a timeout, and can be retried. If its records contradict the leases and lanes, it
// is torn down by force (teardown.go). In that case, or if a part of the quarantine had to be
// omitted, it is marked as damaged and cannot be retried, because its records could lead to a wrong
// result.
//
// The reasons, the error type and the names of the parts are replicated state: changing one needs a
// new cluster version.
const (
	// ErrorInternal is the error type of a quarantined job.
	ErrorInternal = "fanfold.Internal"
)

// The parts of a quarantine, each of which is omitted if it keeps panicking. Features add their own
// through txn.Tx.Notifies.
const (
	partCancel   = "task cancellation"
	partTeardown = "task cleanup"
	partWaits    = "signal and child job cleanup"
	partLeases   = "lease revocation"
	partEnd      = "job counters"
)

// quarantine fails a job, and reports whether it did. A job that has already ended keeps its
// outcome, and only its leftover leases are revoked.
func quarantine(t *txn.Tx, id record.JobID, r *txn.RecoveryAction) bool {
	t.Enter(r.Site)
	j := t.Job(id)
	if j == nil || j.State.Ended() {
		if t.BeginQuarantinePart(id, partLeases) {
			revokeAll(t, id, nil)
		}
		return false
	}
	t.Op.Quarantining = j
	intact := t.BeginQuarantinePart(id, partCancel) && recordsIntact(t, j)
	recordCause(t, j, r, intact)
	if intact {
		workflow.CancelUnfinished(t, j, job.CauseFailed)
	} else {
		tearDown(t, j)
	}
	switch {
	case j.State.Ended(): // the end of one of its child jobs has ended it
	case t.BeginQuarantinePart(id, partEnd):
		workflow.End(t, j, record.JobFailure)
	default:
		forceEnd(t, j)
	}
	return true
}

// recordCause stores why the job fails. An intact job that was already failing keeps its own error,
// because a retry relies on j.FailedAt.
func recordCause(t *txn.Tx, j *job.Job, r *txn.RecoveryAction, intact bool) {
	j.Reason, j.Dirty = job.ReasonQuarantined, true
	if !intact || len(r.Omit) > 0 {
		j.Reason = job.ReasonDamaged
	}
	if len(r.Omit) > 0 {
		j.Reason += ". Skipped: " + strings.Join(r.Omit, ", ")
	}
	if j.Failed && intact {
		return
	}
	step := slices.IndexFunc(j.Steps, func(s job.Step) bool { return s.State == record.TaskStarted })
	if step < 0 {
		step = slices.IndexFunc(j.Steps, func(s job.Step) bool { return !s.State.Ended() })
	}
	j.Failed, j.FailedAt = true, j.Ref(uint32(max(step, 0)))
	lease.RecordStepError(t, j.FailedAt, &fsmpb.Error{Type: ErrorInternal, Message: j.Reason})
}

// forceEnd fails a job like workflow.End, but without updating the counters of task kinds and
// pinned versions. It is used when End itself panics.
func forceEnd(t *txn.Tx, j *job.Job) {
	j.State, j.FinishedMS, j.PurgeMS = record.JobFailure, t.Now, t.Now+workflow.RetainFailureMS
	t.Env.State.JobsFailed++
	t.SetTimer(j.PurgeMS, record.TimerPurgeJob, record.TaskRef{Job: j.ID})
	workflow.NotifyEnded(t, j)
}

// IsStaleTimer reports whether a timer belongs to a step of a quarantined job. Such a timer can
// survive a teardown, and must be ignored so that it does not restart the step.
func IsStaleTimer(t *txn.Tx, d record.TimerKind, ref record.TaskRef) bool {
	if _, owner := t.Env.Hooks.DescribeTimer(d); owner != txn.OwnerStep {
		return false
	}
	j := t.Job(ref.Job)
	return j != nil && j.Quarantined()
}
