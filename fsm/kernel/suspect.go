package kernel

import (
	"fmt"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/record"
)

// When a worker dies, any task that it held may have killed it. Counting a crash against all of
// them kills the healthy ones along with the culprit, because they are dispatched together again.
// Running every suspect alone would make recovery from a lost machine take hours.
//
// So all of them count a crash and run again as usual, until they have one run left. That run is a
// trial (dispatch_trial.go), and a crash is fatal only if it points to one task. The price: a suspect waits
// up to trialPatienceMS for its trial, and a culprit that is slow to crash, or that did not get its
// trial in time, kills one worker more than its crash limit.

const (
	// minTrialMS is the shortest time for which a suspect has a worker to itself.
	minTrialMS = 5_000
	// trialPatienceMS is how long a suspect waits for its first trial before it runs without one.
	trialPatienceMS = 60_000
	// crashBackoffStepMS rounds the backoff, so that thousands of suspects return in a few entries.
	crashBackoffStepMS = 100
)

// crashBackoff is short, because most suspects are innocent. It spreads them out in time and lets a
// supervisor restart the worker.
var crashBackoff = dag.Retry{FirstMS: 500, CapMS: 2_000, JitterPercent: 80}

// suspicion says how a task in RETRY or PENDING is to run after a lost worker. The low two bits are
// its level, and the others the length of its trial in milliseconds.
type suspicion uint32

const (
	suspected     suspicion = 1 // it runs as usual, and keeps its place in the queue
	awaitsTrial   suspicion = 2 // it waits for a trial, up to trialPatienceMS
	requiresTrial suspicion = 3 // it runs only in a trial

	// laneTrial marks the lane of tasks that wait for a trial. No session offers such a lane.
	laneTrial = 1 << 31
)

func (s suspicion) level() suspicion { return s & 3 }
func (s suspicion) trialMS() int64   { return int64(s >> 2) }

func (s suspicion) withTrial(ms int64) suspicion { return s | suspicion(min(ms, 1<<30-1))<<2 }

// lane is the part of a lane's number that the suspicion adds.
func (s suspicion) lane() uint32 { return uint32(s&2) << 30 }

// Suspect reports whether the task is waiting to run again after its worker was lost.
func (t *Task) Suspect() bool { return t.suspicion != 0 }

// AwaitsTrial reports whether the task's next run is to be isolated from other tasks.
func (t *Task) AwaitsTrial() bool { return t.suspicion.lane() != 0 }

// loss is what the leases of a lost session say about its cause.
type loss struct {
	atMS    int64
	culprit record.Fence // the one attempt that can have caused it; zero: there is none
	trial   record.Fence
}

// judge examines a lost session before its leases are dropped.
func (t *Tx) judge(s *Session, fences []record.Fence) loss {
	v := loss{atMS: t.Now, trial: s.host.trial}
	if s.Away && s.awayMS > 0 {
		v.atMS = s.awayMS
	}
	if len(fences) != 1 && s.leases[v.trial] == nil {
		return v
	}
	var last []record.Fence
	for _, f := range fences {
		if l := s.leases[f]; !l.Revoked {
			t.op.focus = l.Ref.Job
			j := t.Job(l.Ref.Job)
			if limit := j.crashLimit(l.Ref); limit > 1 && t.Task(j, l.Ref).Crashes+1 >= limit {
				last = append(last, f)
			}
		}
	}
	// An earlier suspect that has outlived its trial may only be slower to crash this time.
	if len(last) == 1 && (len(fences) == 1 || last[0] == v.trial) {
		v.culprit = last[0]
	}
	return v
}

func (j *Job) crashLimit(ref record.TaskRef) uint32 { return j.Plan.Steps[ref.Step].Retry.CrashLimit }

// suspect decides what becomes of a task whose worker was lost. Precondition: its crash limit is
// above 1.
func (t *Tx) suspect(j *Job, ref record.TaskRef, tk *Task, s *Session, f record.Fence, l *Lease, v loss) {
	t.M.State.Crashes++
	limit, convicted := j.crashLimit(ref), v.culprit != record.Fence{}
	trialMS := max(2*(v.atMS-l.GrantedMS), minTrialMS)
	e := &fsmpb.Error{Type: "fanfold.WorkerLost", Message: fmt.Sprintf("the worker %q was lost", s.Worker)}
	next, counts := suspected, false
	switch {
	case f == v.culprit:
		t.only(ref, tk, f)
		counts = true
		e.Message = fmt.Sprintf("task %s crashed its worker %d times, which is its crash limit; the last time it ran in isolation, on worker %q: see that worker's log",
			t.M.Names.Kinds[l.Kind].Name, tk.Crashes+1, s.Worker)
	case convicted:
		e.Message += "; another task crashed it, so this does not count"
	case tk.Crashes+1 < limit:
		counts = true
		if tk.Crashes+2 == limit && 2*trialMS <= trialPatienceMS {
			next = awaitsTrial.withTrial(trialMS)
		}
	default:
		e.Message += " while it held other tasks too, so this does not count"
		if f == v.trial || v.trial == (record.Fence{}) {
			next = requiresTrial.withTrial(trialMS)
		}
	}
	t.keepAttempt(ref, tk, s, f, l, EndWorkerLost, e)
	if counts {
		tk.Crashes++
		if g := t.GroupOf(j, ref); g != nil {
			g.Crash, g.dirty = g.Crash+1, true
		}
	}
	if f == v.culprit {
		t.dead(j, ref, tk, e)
		return
	}
	if t.outlived(j, ref, tk, f) {
		return
	}
	delay := crashBackoff.DelayMS(tk.Crashes, jitterSeed(j, ref)) / crashBackoffStepMS * crashBackoffStepMS
	if f == v.trial {
		delay = 1 // the prime suspect gets the next empty worker
	}
	t.unhold(j, ref)
	t.enterRetry(j, ref, tk, t.Now+delay)
	tk.suspicion = next
}

// skipTrial lets a suspect that has waited for trialPatienceMS run among other tasks.
func (t *Tx) skipTrial(j *Job, ref record.TaskRef, tk *Task) {
	t.unqueue(j, ref, tk)
	tk.suspicion = suspected
	t.mark(j, ref, tk)
	t.line(j, ref, tk)
}
