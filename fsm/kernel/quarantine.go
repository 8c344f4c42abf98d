package kernel

import (
	"slices"
	"strings"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/record"
)

// A quarantined job is a failed job with a fixed reason. It needs no record or flag of its own, so
// a node that still runs the previous release can read a state that contains one.
//
// The faulty operation was rolled back, so the job's records are usually intact. Then it fails as
// it would by its timeout, and can be retried. If its records contradict the leases and lanes, or
// if a part of the quarantine had to be omitted, it is torn down by force (teardown.go) and counts
// as damaged: running it again from those records could give a wrong result.
//
// These texts are replicated state: changing one needs a new cluster version.
const (
	// ErrorInternal is the error type of a quarantined job.
	ErrorInternal = "fanfold.Internal"

	reasonQuarantined = "internal error: the job was quarantined; the log of any node has the details"
	reasonDamaged     = reasonQuarantined + ". Its records are damaged, so it cannot be retried"
)

// Parts of a quarantine that can be omitted. Features add theirs through Notifies.
const (
	partCancel   = "task cancellation"
	partTeardown = "task cleanup"
	partWaits    = "signal and child job cleanup"
	partLeases   = "lease revocation"
	partEnd      = "job counters"
)

// Quarantined reports whether the job has failed because of an internal error.
func (j *Job) Quarantined() bool {
	return j.State == record.JobFailure && strings.HasPrefix(j.Reason, reasonQuarantined)
}

// RefuseDamaged refuses to run a job again that was quarantined with damaged records.
func RefuseDamaged(j *Job) *Refusal {
	if j.State != record.JobFailure || !strings.HasPrefix(j.Reason, reasonDamaged) {
		return nil
	}
	return Refuse(CodeConflict, "job %s was quarantined with damaged records and cannot be retried or forked from a step: submit it again", j.ID)
}

// Notifies reports whether a feature is told that j has ended. It always is, unless j is being
// quarantined and the feature has panicked in an earlier run. Users see the name.
func (t *Tx) Notifies(j *Job, feature string) bool {
	return t.op.quarantining != j || t.runs(j.ID, feature)
}

// runs begins a part of the quarantine of a job, and reports whether it is not omitted.
func (t *Tx) runs(id record.JobID, part string) bool {
	t.op.part, t.op.last = part, id
	if slices.Contains(t.recovery.find(t.op.site).omit, part) {
		return false
	}
	if t.M.Opts.AfterOperation != nil {
		t.planted("quarantine: "+part, id)
	}
	return true
}

// quarantine fails a job, and reports whether it did. A job that has ended keeps its outcome; only
// leases that it should not have are revoked.
func (t *Tx) quarantine(id record.JobID, r *remedy) bool {
	t.enter(r.site)
	j := t.Job(id)
	if j == nil || j.State.Ended() {
		if t.runs(id, partLeases) {
			t.revokeAll(id, nil)
		}
		return false
	}
	t.op.quarantining = j
	intact := t.runs(id, partCancel) && t.intact(j)
	t.blame(j, r, intact)
	if intact {
		t.CancelLive(j, causeFailed)
	} else {
		t.tearDown(j)
	}
	switch {
	case j.State.Ended(): // by the end of one of its child jobs
	case t.runs(id, partEnd):
		t.End(j, record.JobFailure)
	default:
		t.forceEnd(j)
	}
	return true
}

// blame stores why the job fails. A job that was about to fail anyway keeps its own error, because
// a retry goes by the task that has it.
func (t *Tx) blame(j *Job, r *remedy, intact bool) {
	j.Reason, j.Dirty = reasonQuarantined, true
	if !intact || len(r.omit) > 0 {
		j.Reason = reasonDamaged
	}
	if len(r.omit) > 0 {
		j.Reason += ". Skipped: " + strings.Join(r.omit, ", ")
	}
	if j.Failed && intact {
		return
	}
	step := slices.IndexFunc(j.Steps, func(s Step) bool { return s.State == record.TaskStarted })
	if step < 0 {
		step = slices.IndexFunc(j.Steps, func(s Step) bool { return !s.State.Ended() })
	}
	j.Failed, j.FailedAt = true, j.Ref(uint32(max(step, 0)))
	t.stepError(j.FailedAt, &fsmpb.Error{Type: ErrorInternal, Message: j.Reason})
}

// forceEnd is End without the counters of task kinds and versions.
func (t *Tx) forceEnd(j *Job) {
	j.State, j.FinishedMS, j.PurgeMS = record.JobFailure, t.Now, t.Now+retainFailureMS
	t.M.State.JobsFailed++
	t.SetTimer(j.PurgeMS, record.DutyPurge, record.TaskRef{Job: j.ID})
	t.announceEnd(j)
}

// outlivesQuarantine reports whether a timer is one that the records of a quarantined job did not
// account for. It must not bring a step back to life.
func (t *Tx) outlivesQuarantine(d record.Duty, ref record.TaskRef) bool {
	if _, owner := describeTimer(d); owner != ownerStep {
		return false
	}
	j := t.Job(ref.Job)
	return j != nil && j.Quarantined()
}

// enterGrant begins the grant of the head of a lane, and returns its job.
func (t *Tx) enterGrant(l *lane, head item) *Job {
	t.enter(site{phaseGrant, head.b, head.ref})
	t.op.lane, t.op.granted = l, t.granted()
	j := t.Job(head.ref.Job)
	if j.Quarantined() {
		panic("fsm: task " + head.ref.String() + " of a quarantined job is in a queue")
	}
	return j
}

// leaveGrant ends it.
func (t *Tx) leaveGrant() {
	if t.M.Opts.AfterOperation != nil {
		t.planted("dispatch", t.op.ref.Job)
	}
	t.op.site = site{}
}
