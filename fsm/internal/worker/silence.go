package worker

import (
	"github.com/fanfold/fanfold/dag/portable"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// These commands store what a leader knows about the workers that it does not hear, so that the
// next leader can continue from there. Package engine documents the transitions of a session.

// SetConnected stops grants to a session whose worker has disconnected or fallen silent, or resumes
// them when it is back. Its leases stay valid meanwhile. Without this, tasks would be granted to a
// process that has exited, and wait there until the session expires while its replacement is idle.
//
// Refusals: NOT_FOUND (the session has ended).
//
// If repeated: the stored silence is replaced.
func SetConnected(t *txn.Tx, c *fsmpb.SetConnected) txn.Answer {
	s := t.Env.Session(c.Session)
	if s == nil {
		return unknownSession(c.Session)
	}
	var since int64
	if !c.Connected && t.Since(meta.VersionSilence) {
		since = t.Now - min(max(c.SilentMs, 0), s.TtlMS)
	}
	t.Env.SetConnected(s, c.Connected, since)
	return txn.Answer{Session: s.ID}
}

const (
	// reconnectMS is about how long a worker needs to find a new leader.
	reconnectMS = 1_000
	// maxReportMS limits how long a timeout waits for a report that an outage has held up.
	maxReportMS = 15_000
)

// DetachSessions starts a leader's term: no session gets a task until its worker has attached to
// this leader. t.Now is still the time of the previous leader's last entry, and the time from there
// to c.ServingMs does not count as silence.
//
// An attempt whose timeout falls into that gap may have finished in time, so the timeout waits for
// its report.
//
// If repeated: the silence in between is forgotten, which can only prolong a lease.
func DetachSessions(t *txn.Tx, c *fsmpb.DetachSessions) txn.Answer {
	serving := max(c.ServingMs, t.Now)
	for _, s := range t.Env.SessionsAfter(0) {
		t.Env.SetConnected(s, false, serving-s.SilenceMS(t.Now))
		due := serving + min(s.TtlMS, maxReportMS)
		for _, f := range s.Fences() { // ranges have no timeouts
			if l := s.Lease(f); !l.Revoked && l.LimitMS > 0 && l.LimitMS < serving+reconnectMS {
				lease.PostponeAttemptTimeout(t, s, f, l, due)
			}
		}
	}
	return txn.Answer{}
}

// lostLease reports whether a release means that the worker could not renew its lease. The workers
// of release 0.3, the first to ask for isolation, do not say so. They release a running task only
// then or while they drain, and the difference matters only at a crash limit of 1.
func lostLease(t *txn.Tx, c *fsmpb.ReleaseTask, s *dispatch.Session, crashLimit uint32) bool {
	if !t.Since(meta.VersionSilence) {
		return false
	}
	oldWorkerLostIt := func() bool { return c.AfterReconnect && s.Isolates() && !s.Draining }
	return c.LeaseLost || (crashLimit == 1 && oldWorkerLostIt())
}

// endLostLease records an attempt that its worker stopped because it could not reach the cluster.
// The worker is alive, so the task is requeued without counting a crash. A task with a crash limit
// of 1 dies instead, because it must not start twice.
func endLostLease(t *txn.Tx, j *job.Job, ref record.TaskRef, tk *job.Task, s *dispatch.Session, f record.Fence, l *dispatch.Lease) {
	e := &fsmpb.Error{Type: "fanfold.LeaseLost", Message: portable.Sprintf("the worker %q could not reach the cluster in time, and gave up the task", s.Worker)}
	if j.CrashLimit(ref) == 1 {
		e.Message += "; with a crash limit of 1, it does not run again"
		lease.CancelOtherAttempt(t, ref, tk, f)
		lease.RecordAttempt(t, ref, tk, s, f, l, job.EndWorkerLost, e)
		markDead(t, j, ref, tk, e)
		return
	}
	t.Env.State.Releases++
	lease.RecordAttempt(t, ref, tk, s, f, l, job.EndWorkerLost, e)
	if lease.ContinueWithOtherAttempt(t, j, ref, tk, f) {
		return
	}
	lease.DecrementLeased(t, j, ref)
	lease.MakePending(t, j, ref, tk)
}
