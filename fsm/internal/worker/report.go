package worker

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// FindReported decodes the task and fencing token of a worker's report, and finds the lease in
// session id. s and l are nil if that lease does not exist.
func FindReported(t *txn.Tx, id uint64, f *fsmpb.Fence, task *fsmpb.TaskRef) (ref record.TaskRef,
	fence record.Fence, s *dispatch.Session, l *dispatch.Lease, r *refusal.Refusal) {
	ref, ok := record.TaskRefOf(task)
	if !ok {
		return ref, fence, nil, nil, refusal.New(refusal.CodeInvalid, "a report must identify the job (16 bytes), the step and the shard")
	}
	fence = record.FenceOf(f)
	s, l = leaseOf(t, id, fence, ref)
	return ref, fence, s, l, nil
}

// leaseOf returns the session and lease that a report names, or nils. It splits the lease range
// that contains the task, if there is one.
func leaseOf(t *txn.Tx, id uint64, f record.Fence, ref record.TaskRef) (*dispatch.Session, *dispatch.Lease) {
	s := t.Env.Session(id)
	if s == nil {
		return nil, nil
	}
	if x := t.Env.RangeOf(ref); x != nil {
		t.SplitRange(x)
	}
	if l := s.Lease(f); l != nil && l.Ref == ref {
		return s, l
	}
	return nil, nil
}

// RejectStale counts and refuses a report whose lease is no longer valid.
func RejectStale(t *txn.Tx, ref record.TaskRef, f record.Fence) txn.Answer {
	t.Env.State.Stale++
	return txn.Reject(refusal.CodeStale, "the lease %s of task %s is no longer valid: discard the result", f, ref)
}

// RejectRevoked refuses a report whose lease was revoked: as STALE if the attempt timed out, and
// otherwise as CANCELED.
func RejectRevoked(t *txn.Tx, ref record.TaskRef, f record.Fence, l *dispatch.Lease) txn.Answer {
	if l.Cause == job.CauseTimeout {
		return RejectStale(t, ref, f)
	}
	return txn.Reject(refusal.CodeCanceled, "job %s has ended: the result is not needed", ref.Job)
}

// ReleaseTask requeues a task that its worker gives up unfinished, for example while it shuts down.
// The task keeps its position in the queue, and the attempt does not count. If the worker could not
// renew the lease, endLostLease applies instead. An at-most-once task dies, unless it has not started.
//
// Refusals: STALE, CANCELED and INVALID as for CompleteTask.
//
// If repeated: it is refused as STALE, because the lease has ended.
func ReleaseTask(t *txn.Tx, c *fsmpb.ReleaseTask) txn.Answer {
	ref, fence, s, l, refused := FindReported(t, c.Session, c.Fence, c.Task)
	if refused != nil {
		return txn.Answer{Refusal: refused}
	}
	if l == nil {
		return RejectStale(t, ref, fence)
	}
	lease.Drop(t, s, fence, l)
	if l.Revoked {
		return RejectRevoked(t, ref, fence, l)
	}
	j := t.Job(ref.Job)
	dead := t.Env.State.Dead
	switch tk := t.Task(j, ref); {
	case j.AtMostOnce(ref) && !c.Unstarted:
		giveUpInterrupted(t, j, ref, tk, s, fence, l)
	case lostLease(t, c, s, j.CrashLimit(ref)):
		endLostLease(t, j, ref, tk, s, fence, l)
	default:
		requeueReleased(t, j, ref, tk, s, fence, l, nil)
	}
	return txn.Answer{Job: j.ID, State: j.State, Dead: t.Env.State.Dead > dead}
}

// requeueReleased records a released attempt, without counting it, and returns the task to its
// position in the queue. why is nil if the worker has released it itself.
func requeueReleased(t *txn.Tx, j *job.Job, ref record.TaskRef, tk *job.Task, s *dispatch.Session, f record.Fence, l *dispatch.Lease, why *fsmpb.Error) {
	t.Env.State.Releases++
	lease.RecordAttempt(t, ref, tk, s, f, l, job.EndReleased, why)
	lease.LogRepeatedReleases(t, j, ref, tk)
	if lease.ContinueWithOtherAttempt(t, j, ref, tk, f) {
		return
	}
	lease.RestartRetryClock(t, tk, l)
	lease.DecrementLeased(t, j, ref)
	lease.MakePending(t, j, ref, tk)
}
