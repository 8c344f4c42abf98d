package sdk

import (
	"context"
	"errors"
	"fmt"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// receive handles one message from the leader.
func (s *session) receive(m *apiv1.WorkResponse) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, ack := range m.Acks {
		s.acknowledge(ack)
	}
	for _, r := range m.Revokes {
		s.revoke(fenceOf(r.Fence), revokeCause(r.Cause, r.Reason))
	}
	if m.Heartbeat && !s.beatSent.IsZero() {
		if s.beatSent.Add(s.ttl).After(s.leaseUntil) { // a later poll may have been answered first
			s.renew(s.beatSent)
		}
		s.beatSent = time.Time{}
	}
	s.fillVacated()
	s.assign(m.Assignments)
	s.checkQuiet()
}

// acknowledge handles the response to a report. Precondition: mu is held.
func (s *session) acknowledge(ack *apiv1.Ack) {
	f := fenceOf(ack.Fence)
	r := s.reports[f]
	if r == nil {
		return // the report was sent twice
	}
	if !ack.Accepted && isTransient(ack.Code) {
		s.later = append(s.later, r)
		return
	}
	delete(s.reports, f)
	delete(s.finalLogs, f)
	if failure := r.GetFailure(); failure != nil {
		if m := s.failures[f]; m != nil && ack.Dead {
			s.failureLog.dead(s.log, m, failure)
		}
		delete(s.failures, f)
	}
	switch {
	case ack.Accepted:
	case ack.Code == "STALE" && r.GetFailure().GetTimeout(): // the cluster had timed it out already
	case ack.Code == "STALE":
		s.stale++
		s.log.Warn("report rejected: the lease had expired", "fence", f.String(), "step", r.Task.GetStep(),
			"shard", r.Task.GetShard(), "message", ack.Message, "refused", s.stale)
	case ack.Code == "CANCELED":
		s.log.Debug("report rejected: the job had already finished", "fence", f.String(), "message", ack.Message)
	case r.Items != nil:
		s.splitReport(r)
	default:
		s.log.Warn("report rejected", "fence", f.String(), "code", ack.Code, "message", ack.Message)
		s.replace(r, ack)
	}
}

// isTransient reports whether a rejection is temporary, so that the same request can be sent again.
func isTransient(code string) bool {
	return code == "OVERLOADED" || code == "NO_LEADER" || code == "NOT_LEADER" || code == "OUTCOME_UNKNOWN"
}

// replace substitutes a rejected report, so that the task does not stay leased forever. A result
// becomes a permanent failure, and a failure becomes a release.
func (s *session) replace(r *apiv1.Report, ack *apiv1.Ack) {
	next := released(r.Fence, r.Task)
	switch r.Outcome.(type) {
	case *apiv1.Report_Result:
		if ack.Code == "NOT_FOUND" { // the upload expired before the report; not the task's fault
			break
		}
		next.Outcome = &apiv1.Report_Failure{Failure: &apiv1.Failure{
			Error:     &apiv1.TaskError{Type: "sdk.Refused", Message: clip("the result was refused: "+ack.Code+": "+ack.Message, maxErrorMessage)},
			Permanent: true,
		}}
	case *apiv1.Report_Release:
		return
	}
	s.post(fenceOf(r.Fence), next)
}

// revokeCause returns the context cause of a revoked attempt, including the canceler's reason.
func revokeCause(cause, reason string) error {
	err := ErrLeaseLost
	switch cause {
	case "TIMEOUT": // HardTimeout, HeartbeatTimeout
		return context.DeadlineExceeded
	case "JOB_CANCELED", "JOB_EXPIRED":
		err = ErrJobCanceled
	case "JOB_FAILED":
		err = ErrJobFailed
	}
	if reason != "" {
		return fmt.Errorf("%w: %s", err, reason)
	}
	return err
}

// revoke cancels an attempt. Precondition: mu is held.
func (s *session) revoke(f fence, cause error) {
	if b := s.batchOf(f); b != nil {
		b.revoke(f, cause)
		return
	}
	a := s.running[f]
	if a == nil {
		return
	}
	lost := errors.Is(cause, ErrLeaseLost)
	switch {
	case !s.withdraw(a):
		if lost {
			a.leaseLost.Store(true)
			s.vacate(a)
		}
		a.cancel(cause)
		s.watch(a)
	case lost:
		s.dismiss(a, cause)
	default:
		s.releaseUnstarted(a) // the leader counts its slot until it is reported
	}
}
