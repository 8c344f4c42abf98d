package worker

import (
	"fmt"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/record"
)

// When a worker dies, any task that it held is a suspect. Counting a crash against all of them
// would kill the healthy ones along with the culprit, because they are dispatched together again.
// Running every suspect alone would make recovery from a lost machine take hours.
//
// So every suspect counts a crash and runs again as usual, until it is one crash short of its crash
// limit. Its next run is a trial, a run in isolation on a worker (dispatch/isolation.go), and a
// crash is fatal only if it can be attributed to one task. The price is that a suspect waits up to
// lease.TrialWaitMS for its trial, and that a culprit which crashes slowly, or gets no trial in
// time, kills one more worker than its crash limit allows.

const (
	// minTrialMS is the shortest time for which a suspect has a worker to itself.
	minTrialMS = 5_000
	// crashBackoffStepMS rounds the backoff, so that thousands of suspects return in a few entries.
	crashBackoffStepMS = 100
)

// crashBackoff is the delay before a suspect runs again. It spreads the suspects out in time and
// lets a supervisor restart the worker. It is short, because most suspects are innocent.
var crashBackoff = dag.Retry{FirstMS: 500, CapMS: 2_000, JitterPercent: 80}

// sessionLoss is what analyzeLoss has concluded about the cause of a lost session.
type sessionLoss struct {
	atMS    int64
	culprit record.Fence // the only attempt that can have caused the loss; zero if there is none
	trial   record.Fence
}

// analyzeLoss examines a lost session before its leases are dropped.
func analyzeLoss(t *txn.Tx, s *dispatch.Session, fences []record.Fence) sessionLoss {
	v := sessionLoss{atMS: s.LostAtMS(t.Now), trial: s.Trial()}
	if len(fences) != 1 && s.Lease(v.trial) == nil {
		return v
	}
	var atLimit []record.Fence
	for _, f := range fences {
		if l := s.Lease(f); !l.Revoked {
			t.Op.Focus = l.Ref.Job
			j := t.Job(l.Ref.Job)
			if limit := j.CrashLimit(l.Ref); limit > 1 && t.Task(j, l.Ref).Crashes+1 >= limit {
				atLimit = append(atLimit, f)
			}
		}
	}
	// Blame a task only if it alone is at its crash limit. Another such task, whose trial is over,
	// may just have taken longer to crash this time.
	if len(atLimit) == 1 && (len(fences) == 1 || atLimit[0] == v.trial) {
		v.culprit = atLimit[0]
	}
	return v
}

// retrySuspect handles a task whose worker was lost. The culprit dies; any other task goes to
// RETRY, marked for a trial if it is near its crash limit. Precondition: the task's crash limit is
// above 1.
func retrySuspect(t *txn.Tx, j *job.Job, ref record.TaskRef, tk *job.Task, s *dispatch.Session, f record.Fence, l *dispatch.Lease, v sessionLoss) {
	t.M.State.Crashes++
	limit, convicted := j.CrashLimit(ref), v.culprit != record.Fence{}
	trialMS := max(2*(v.atMS-l.GrantedMS), minTrialMS)
	e := &fsmpb.Error{Type: "fanfold.WorkerLost", Message: fmt.Sprintf("the worker %q was lost", s.Worker)}
	next, counts := job.Suspected, false
	switch {
	case f == v.culprit:
		lease.CancelOtherAttempt(t, ref, tk, f)
		counts = true
		e.Message = fmt.Sprintf("task %s crashed its worker %d times, which is its crash limit; "+
			"the last time it ran in isolation, on worker %q: see that worker's log",
			t.M.Names.Kinds[l.Kind].Name, tk.Crashes+1, s.Worker)
	case convicted:
		e.Message += "; another task crashed it, so this does not count"
	case tk.Crashes+1 < limit:
		counts = true
		if tk.Crashes+2 == limit && 2*trialMS <= lease.TrialWaitMS {
			next = job.AwaitsTrial.WithTrial(trialMS)
		}
	default:
		e.Message += " while it held other tasks too, so this does not count"
		if f == v.trial || v.trial == (record.Fence{}) {
			next = job.RequiresTrial.WithTrial(trialMS)
		}
	}
	lease.RecordAttempt(t, ref, tk, s, f, l, job.EndWorkerLost, e)
	if counts {
		tk.Crashes++
		if g := t.GroupOf(j, ref); g != nil {
			g.Crash, g.Dirty = g.Crash+1, true
		}
	}
	if f == v.culprit {
		markDead(t, j, ref, tk, e)
		return
	}
	if lease.ContinueWithOtherAttempt(t, j, ref, tk, f) {
		return
	}
	delay := crashBackoff.DelayMS(tk.Crashes, jitterSeed(j, ref)) / crashBackoffStepMS * crashBackoffStepMS
	if f == v.trial {
		delay = 1 // the task that was on trial gets the next empty worker
	}
	lease.DecrementLeased(t, j, ref)
	lease.EnterRetry(t, j, ref, tk, t.Now+delay)
	tk.Suspicion = next
}

// skipTrial lets a suspect that has waited for lease.TrialWaitMS run among other tasks.
func skipTrial(t *txn.Tx, j *job.Job, ref record.TaskRef, tk *job.Task) {
	lease.DequeueTask(t, j, ref, tk)
	tk.Suspicion = job.Suspected
	t.MarkTask(j, ref, tk)
	lease.EnqueueTask(t, j, ref, tk)
}
