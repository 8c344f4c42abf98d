package worker

import (
	"google.golang.org/protobuf/proto"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/internal/sdkerr"
)

// reportQueue holds the outcomes of attempts until the leader has acknowledged them.
type reportQueue struct {
	session *session
	// all holds the unacknowledged reports. Those in waiting have not been sent on the current
	// stream. Those in later were rejected temporarily, and are sent again with the next heartbeat.
	all            map[fence]*apiv1.Report
	waiting, later []*apiv1.Report
	finalLogs      map[fence]*apiv1.TaskLog // final lines of their tasks, resent with them
	// failures holds the assignment of each unacknowledged failure, so that the task can be logged
	// if the acknowledgment says that it is dead.
	failures   map[fence]*apiv1.Assignment
	failureLog failureLog
	stale      int // reports rejected because their lease had expired
}

// post queues a report, after the upload of its result if that is large. Precondition: mu is held.
func (q *reportQueue) post(f fence, r *apiv1.Report) {
	up := &q.session.uploader
	switch {
	case r.Items != nil && !up.admitItems(f, r.Items):
		q.split(r)
	case up.admit(f, len(r.GetResult().GetInline())):
		q.enqueue(f, r)
	default:
		q.upload(f, r)
	}
}

// upload sends a report's result ahead of it. Meanwhile the attempt counts as held. Precondition: mu
// is held.
func (q *reportQueue) upload(f fence, r *apiv1.Report) {
	q.all[f] = r
	q.session.uploader.start(&upload{
		finished: &apiv1.Finished{Fence: r.Fence, Task: r.Task},
		docs:     [][]byte{r.GetResult().GetInline()},
		deliver: func(refs []*apiv1.Value) {
			outcome := &apiv1.Report_Result{Result: refs[0]}
			q.enqueue(f, &apiv1.Report{
				Fence: r.Fence, Task: r.Task, Outcome: outcome, Replies: r.Replies, Begun: r.Begun,
			})
		},
		giveUp: func() { q.enqueue(f, lostLease(r.Fence, r.Task)) },
	})
}

func (q *reportQueue) enqueue(f fence, r *apiv1.Report) {
	q.all[f] = r
	q.waiting = append(q.waiting, r)
	q.session.sender.wakeUp()
}

// split queues a separate report for each result in r. Precondition: mu is held.
func (q *reportQueue) split(r *apiv1.Report) {
	f := fenceOf(r.Fence)
	for i, result := range r.Items {
		outcome := &apiv1.Report_Result{Result: &apiv1.Value{Inline: result}}
		q.post(f.after(i), &apiv1.Report{Fence: f.after(i).proto(), Task: taskAfter(r.Task, i), Outcome: outcome})
	}
}

// noteFailure logs a failure that is about to be reported.
func (q *reportQueue) noteFailure(a *Attempt, f *apiv1.Failure) {
	s := q.session
	q.failureLog.attempt(s.log, a.msg, f)
	s.mu.Lock()
	defer s.mu.Unlock()
	q.failures[a.fence] = a.msg
}

func (q *reportQueue) allAnswered() bool { return len(q.all) == 0 }

// take moves as many waiting reports to m as fit, each with its task's final log lines.
// Precondition: mu is held.
func (q *reportQueue) take(m *apiv1.WorkRequest) {
	size := 0
	n, most := 0, q.session.sender.reportsPerMessage()
	for n < len(q.waiting) && n < most && (n == 0 || size < maxReportBytes) {
		r := q.waiting[n]
		f := fenceOf(r.Fence)
		size += len(r.GetResult().GetInline()) + 64
		for _, one := range r.Items {
			size += len(one) + 2
		}
		for _, one := range r.Replies {
			size += one.SizeVT()
		}
		if b := q.session.logs.take(f); b != nil {
			q.finalLogs[f] = b.msg
		}
		if l := q.finalLogs[f]; l != nil {
			m.Logs = append(m.Logs, l)
			size += proto.Size(l)
		}
		n++
	}
	if n > 0 {
		m.Reports = q.waiting[:n:n]
		q.waiting = q.waiting[n:]
	}
}

// resend queues all reports for a new stream. Precondition: mu is held.
func (q *reportQueue) resend() {
	q.waiting, q.later = nil, nil
	for f, r := range q.all {
		isUploading := r.GetResult() != nil && q.session.uploader.isUploading(f)
		if !isUploading && q.session.oversized.all[f].report != r {
			q.waiting = append(q.waiting, r)
		}
	}
}

// retryRejected queues the temporarily rejected reports. Precondition: mu is held.
func (q *reportQueue) retryRejected() {
	q.waiting = append(q.waiting, q.later...)
	q.later = nil
}

// acknowledge handles the response to a report. Precondition: mu is held.
func (q *reportQueue) acknowledge(ack *apiv1.Ack) {
	s := q.session
	f := fenceOf(ack.Fence)
	r := q.all[f]
	if r == nil {
		return // the report was sent twice
	}
	if !ack.Accepted && isTransient(ack.Code) {
		if !s.uploader.isUploading(f) { // otherwise the answer is to a copy from before a restart
			q.later = append(q.later, r)
		}
		return
	}
	if ack.Code == "NOT_FOUND" && s.uploader.restart(f) {
		return
	}
	s.uploader.forget(f)
	delete(q.all, f)
	delete(q.finalLogs, f)
	if failure := r.GetFailure(); failure != nil {
		if m := q.failures[f]; m != nil && ack.Dead {
			q.failureLog.dead(s.log, m, failure)
		}
		delete(q.failures, f)
	}
	switch {
	case ack.Accepted:
	case ack.Code == "STALE" && r.GetFailure().GetTimeout(): // the cluster had timed it out already
	case ack.Code == "STALE":
		q.stale++
		s.log.Warn("report rejected: the lease had expired", "fence", f.String(), "step", r.Task.GetStep(),
			"shard", r.Task.GetShard(), "message", ack.Message, "refused", q.stale)
	case ack.Code == "CANCELED":
		s.log.Debug("report rejected: the job had already finished", "fence", f.String(), "message", ack.Message)
	case r.Items != nil:
		q.split(r)
	default:
		s.log.Warn("report rejected", "fence", f.String(), "code", ack.Code, "message", ack.Message)
		q.replace(r, ack)
	}
}

// isTransient reports whether a rejection is temporary, so that the same request can be sent again.
func isTransient(code string) bool {
	return code == "OVERLOADED" || code == "NO_LEADER" || code == "NOT_LEADER" || code == "OUTCOME_UNKNOWN"
}

// replace substitutes a rejected report, so that the task does not stay leased forever. A result
// becomes a permanent failure, and a failure becomes a release.
func (q *reportQueue) replace(r *apiv1.Report, ack *apiv1.Ack) {
	next := released(r.Fence, r.Task)
	switch r.Outcome.(type) {
	case *apiv1.Report_Result:
		if ack.Code == "NOT_FOUND" { // not the task's fault
			next.LeaseLost = true
			break
		}
		message := sdkerr.Clip("the result was refused: "+ack.Code+": "+ack.Message, sdkerr.MaxMessage)
		next.Outcome = &apiv1.Report_Failure{Failure: &apiv1.Failure{
			Error:     &apiv1.TaskError{Type: "sdk.Refused", Message: message},
			Permanent: true,
		}}
	case *apiv1.Report_Release:
		return
	}
	q.post(fenceOf(r.Fence), next)
}
