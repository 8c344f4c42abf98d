package worker

import (
	"cmp"
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/dag/portable"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/isolation"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// When a worker dies, any task that it held is a suspect. Counting a crash against all of them
// would kill the healthy ones along with the culprit, because they are dispatched together again.
// Running every suspect alone would make recovery from a lost machine take hours.
//
// So every suspect counts a crash and runs again as usual, until it is one crash short of its crash
// limit. Its next run is a trial, apart from ordinary tasks (package isolation), and a crash is fatal
// only if it can be attributed to one task. The price is that a culprit kills more workers than its
// crash limit allows: one more for each time that its group is divided.

const (
	// minTrialMS is the shortest trial.
	minTrialMS = 5_000
	// quickTrialMS is the longest trial for a task that has not had a crash at its limit. Tasks with
	// slower crashes get one more ordinary run, since evictions are the likelier cause.
	quickTrialMS = 30_000
	// backoffStepMS rounds a backoff, so that thousands of tasks return in a few entries.
	backoffStepMS = 100
)

// crashBackoff is the delay before a suspect runs again. It spreads the suspects out in time and
// lets a supervisor restart the worker. It is short, because most suspects are innocent.
var crashBackoff = dag.Retry{FirstMS: 500, CapMS: 2_000, JitterPercent: 80}

// sessionLoss is what analyzeLoss has concluded about the cause of a lost session.
type sessionLoss struct {
	atMS     int64
	culprit  record.Fence // the only attempt that can have caused the loss; zero if there is none
	hadTrial bool         // suspects were on trial
	onTrial  uint32       // the number of their leases
	isolated bool         // there was one, on a host that had not opened
	others   uint32       // the number of other tasks that need a trial after this loss
}

// analyzeLoss examines a lost session before its leases are dropped.
func analyzeLoss(t *txn.Tx, s *dispatch.Session, fences []record.Fence) sessionLoss {
	host, groups := s.Host(), t.Since(meta.VersionGroupTrials)
	v := sessionLoss{atMS: s.LostAtMS(t.Now)}
	for _, f := range fences {
		if s.OnTrial(f) {
			v.onTrial++
		}
	}
	v.hadTrial = v.onTrial > 0 || (host.Running() && !groups)
	v.isolated = v.onTrial == 1 && host.Isolating()
	if len(fences) != 1 && v.onTrial == 0 && !groups {
		return v
	}
	var atLimit []record.Fence
	for _, f := range fences {
		l := s.Lease(f)
		if l.Revoked {
			continue
		}
		t.Op.Focus = l.Ref.Job
		j := t.Job(l.Ref.Job)
		limit := j.CrashLimit(l.Ref)
		if limit <= 1 {
			continue
		}
		crashes := t.Task(j, l.Ref).Crashes
		if crashes+1 >= limit {
			atLimit = append(atLimit, f)
		}
		if !s.OnTrial(f) && v.needsTrial(s, f, l, crashes, limit) {
			v.others++
		}
	}
	// A long task is often the last one on its worker, so being alone says little about a late crash.
	alone := len(fences) == 1 && (v.trialMS(s.Lease(fences[0])) <= quickTrialMS || !t.Since(meta.VersionWorkerLoss))
	// Blame a task if it alone is at its crash limit. Another such task, whose trial is over, may just
	// have taken longer to crash this time, but that does not explain two crashes in a row.
	switch {
	case host.Admits && !alone:
	case v.isolated && host.Repeats() && slices.Contains(atLimit, host.First):
		v.culprit = host.First
	case len(atLimit) == 1 && (alone || (v.isolated && s.OnTrial(atLimit[0]))):
		v.culprit = atLimit[0]
	}
	return v
}

// trialMS returns how long a task has to run to be cleared: twice as long as it survived this time.
func (v sessionLoss) trialMS(l *dispatch.Lease) int64 { return max(2*(v.atMS-l.GrantedMS), minTrialMS) }

// needsTrial reports whether a loss without a culprit sends a task to a trial. The argument crashes
// does not count this loss. A running trial explains the loss, so it clears the other tasks that
// are at their limits.
func (v sessionLoss) needsTrial(s *dispatch.Session, f record.Fence, l *dispatch.Lease, crashes, limit uint32) bool {
	if crashes+1 >= limit {
		return s.OnTrial(f) || !v.hadTrial
	}
	return crashes+2 == limit && v.trialMS(l) <= quickTrialMS
}

// retrySuspect handles a task whose worker was lost. The culprit dies; any other task goes to
// RETRY, marked for a trial if it is near its crash limit. Precondition: the task's crash limit is
// above 1.
func retrySuspect(t *txn.Tx, j *job.Job, ref record.TaskRef, tk *job.Task, s *dispatch.Session, f record.Fence, l *dispatch.Lease, v sessionLoss) {
	t.Env.State.Crashes++
	limit, convicted := j.CrashLimit(ref), v.culprit != record.Fence{}
	isolate := !convicted && v.needsTrial(s, f, l, tk.Crashes, limit)
	e := &fsmpb.Error{Type: "fanfold.WorkerLost", Message: portable.Sprintf("the worker %q was lost", s.Worker)}
	counts := false
	switch {
	case f == v.culprit:
		lease.CancelOtherAttempt(t, ref, tk, f)
		counts = true
		e.Message = portable.Sprintf("task %s crashed its worker %d times, which is its crash limit; "+
			"the last time it ran in isolation, on worker %q: see that worker's log",
			t.Env.Names.Kinds[l.Kind].Name, tk.Crashes+1, s.Worker)
	case convicted:
		e.Message += "; another task crashed it, so this does not count"
	case tk.Crashes+1 < limit:
		counts = true
	default:
		e.Message += " while it held other tasks too, so this does not count"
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
	delay := crashBackoff.DelayMS(tk.Crashes, jitterSeed(j, ref)) / backoffStepMS * backoffStepMS
	if s.OnTrial(f) {
		delay = 1 // the tasks that were on trial get the next empty worker
	}
	lease.DecrementLeased(t, j, ref)
	lease.EnterRetry(t, j, ref, tk, t.Now+delay)
	switch {
	case !isolate:
		tk.Suspicion = job.Suspected
	case t.Since(meta.VersionGroupTrials):
		joinGroup(t, j, tk, s, f, l, v)
	case counts:
		tk.Suspicion = job.AwaitsTrial.WithTrial(v.trialMS(l))
	default:
		tk.Suspicion = job.RequiresTrial.WithTrial(v.trialMS(l))
	}
}

// joinGroup marks a task for a trial with a share of the suspects that were lost with it. They go
// to the back of their lanes, so that repeated evictions divide all groups once before any twice. A
// single suspect keeps its position, which gets it a new host that has no other suspects.
func joinGroup(t *txn.Tx, j *job.Job, tk *job.Task, s *dispatch.Session, f record.Fence, l *dispatch.Lease, v sessionLoss) {
	n := v.others
	if s.OnTrial(f) {
		n = v.onTrial
	}
	if n > 1 {
		tk.Seq = t.NextSeq()
	} else if !j.Plan.Steps[l.Ref.Step].Plain() {
		tk.Seq = 0
	}
	n = min(max(n, 1), cmp.Or(s.Shared, s.Group(l.Queue).Slots)) // the others were only prefetched
	tk.Suspicion, tk.Trial = job.RequiresTrial.WithTrial(v.trialMS(l)), job.TrialGroup(isolation.GroupSize(n, v.trialMS(l)))
	if v.isolated && s.OnTrial(f) {
		tk.Trial = job.TrialRepeat
	}
}
