package view

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/dag/wording"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
)

// Why is a code for what a task is waiting for, or how it ended. The codes are part of the API:
// never change or remove one.
type Why string

// The reasons that Explain can give.
const (
	WhyJobEnded    Why = "JOB_ENDED"    // the task's job has ended
	WhyDone        Why = "DONE"         // the task has succeeded
	WhyDead        Why = "DEAD"         // it has used up its attempts or reached its crash limit
	WhyCanceled    Why = "CANCELED"     // it was canceled
	WhyWaiting     Why = "WAITING"      // it waits for a signal or a child job
	WhySkipped     Why = "SKIPPED"      // its step was skipped
	WhyExpired     Why = "EXPIRED"      // it did not start before its deadline
	WhyUndone      Why = "UNDONE"       // it ran, and was then compensated
	WhyJobPaused   Why = "JOB_PAUSED"   // its job is paused
	WhyScheduled   Why = "SCHEDULED"    // its start time has not come
	WhyBlocked     Why = "BLOCKED"      // its dependencies are not done
	WhyRetry       Why = "RETRY"        // an attempt has failed, and the backoff is not over
	WhyQueuePaused Why = "QUEUE_PAUSED" // its queue is paused
	WhyRateLimited Why = "RATE_LIMITED" // a handler has paused this task kind in its partition
	WhyLimitFull   Why = "LIMIT_FULL"   // a rate or concurrency limit holds it back
	WhyNoWorker    Why = "NO_WORKER"    // no connected worker runs this task kind in its queue
	WhyNoFreeSlot  Why = "NO_FREE_SLOT" // all workers that could run it are busy
	WhyInLine      Why = "IN_LINE"      // it waits only for its turn in the queue
	WhyParallel    Why = "PARALLEL"     // its step has reached MaxParallel
	WhyNotMade     Why = "NOT_MADE"     // earlier items of its list have to start first
	WhyChildren    Why = "CHILDREN"     // it is a fold node whose inputs are not complete
	WhyRunning     Why = "RUNNING"      // it is running
	WhyKeepLatest  Why = "KEEP_LATEST"  // another job with the same unique key has to end first
	WhyKeyHeld     Why = "KEY_HELD"     // its job is queued for a key that another job holds
	WhyIsolation   Why = "ISOLATION"    // it may have crashed workers, and waits to run apart from others
	WhyDebounce    Why = "DEBOUNCE"     // it starts once submissions with its key have paused
	WhyDiskFull    Why = "DISK_FULL"    // the cluster is paused until its disks have room
	WhyDeadlock    Why = "DEADLOCK"     // jobs wait for each other
	WhyHeld        Why = "HELD"         // the code of a strict function does not fit its journal
	WhyUnknown     Why = "UNKNOWN"      // the state shows no reason
)

// Reason is one reason why a task is not done.
type Reason struct {
	Why      Why
	Text     string // the reason as a sentence
	UntilMS  int64  // when the wait ends, in Unix ms; 0 if unknown
	SinceMS  int64  // when the attempt or the wait started, by the cluster's clock
	Queue    string
	Limit    *fsmpb.Limit // WhyLimitFull
	Position uint64       // the task's position in its queue, from 1; 0 if unknown
	Worker   string       // WhyRunning
	Session  uint64       // WhyRunning
	Fence    record.Fence // WhyRunning
	Steps    []string     // WhyBlocked: the dependencies that are not done
	Job      record.JobID // the job that it waits for, if any
	Shard    *uint64      // the item or fold node that the reason names, if it is about a whole step
	Subcode  string       // WhyRetry: subcode.AttemptFailed, or ""
}

// Explanation says why a task is not done.
type Explanation struct {
	Job      record.JobID
	Workflow string
	JobState record.JobState
	Step     string
	Shard    uint64
	State    record.TaskState // of the task, or of its step if the task has no record
	Reasons  []Reason         // most relevant first; never empty

	next blocker // what Chain explains next
}

// Explain says why a task is not done. If step is "", it picks the step that best explains the job.
// If shard is nil, it explains the step as a whole. It only reads the state that dispatch and the
// timers act on. It returns ErrNotFound for an unknown job, step or item.
func (v View) Explain(id record.JobID, step string, shard *uint64) (e Explanation, err error) {
	defer record.Catch(&err)
	j := job.ReadJob(v.Disk, id)
	if j == nil {
		return e, job.ErrNotFound
	}
	j.Plan = v.plan(j)
	i, ok := j.Plan.Graph.Lookup(step)
	if step == "" {
		i = v.mostRelevantStep(j, func(dag.StepID) bool { return true })
	} else if !ok {
		return e, job.ErrNotFound
	}
	x := &explainer{v: v, j: j, step: uint32(i), sp: &j.Plan.Steps[i]}
	x.e = Explanation{Job: id, Workflow: j.Plan.Graph.Name, JobState: j.State, Step: x.sp.Step.Name, State: j.Steps[i].State}
	if j.State.Ended() {
		x.jobEnded()
	} else if j.State == record.JobPaused {
		x.paused()
	} else if j.Steps[i].State.Ended() && !x.losers() && step == "" {
		x.deferred("about to finish")
	}
	switch {
	case x.sp.Plain() && shard != nil && *shard != 0:
		return e, job.ErrNotFound
	case x.sp.Plain():
		x.task(j.Ref(x.step), &j.Steps[i].Task)
	case shard == nil:
		x.group()
	default:
		err = x.shard(*shard)
	}
	if len(x.e.Reasons) == 0 { // as for an item of a map that has lost a race; callers rely on a reason
		x.add(Reason{Why: WhyUnknown, Text: "step " + x.e.Step + " is " + j.Steps[i].State.String() + ", and its records show nothing more"})
	}
	return x.e, err
}

// stepRelevance orders the states of steps by how well they explain a job.
var stepRelevance = []record.TaskState{
	record.TaskRetry, record.TaskPending, record.TaskStarted, record.TaskScheduled, record.TaskWaiting, record.TaskBlocked,
	record.TaskDead, record.TaskExpired, record.TaskCanceled, record.TaskUndone, record.TaskSkipped, record.TaskSuccess,
}

// mostRelevantStep returns the candidate that best explains a job's state: the step that failed it,
// or else a retrying, queued or running one, or else one that waits for something else.
func (v View) mostRelevantStep(j *job.Job, candidate func(dag.StepID) bool) (best dag.StepID) {
	bestRank := math.MaxInt
	for i := range dag.StepID(len(j.Steps)) {
		if !candidate(i) {
			continue
		}
		if rank := v.relevance(j, i); rank < bestRank {
			best, bestRank = i, rank
		}
	}
	return best
}

// relevance returns a step's rank for mostRelevantStep; lower is better.
func (v View) relevance(j *job.Job, i dag.StepID) int {
	of := func(s record.TaskState) int { return 2 * slices.Index(stepRelevance, s) }
	s, step := &j.Steps[i], j.Plan.Steps[i].Step
	switch {
	case s.State == record.TaskDead && (j.State.Ended() || j.Failed): // a running job has tolerated it
		return -1
	case s.State == record.TaskPending && s.Waiting > 0: // a fold that has started together with its map
		return of(record.TaskBlocked)
	case s.State == record.TaskBlocked && step.Finally: // it waits for all the others
		return of(record.TaskBlocked) + 1
	case s.State == record.TaskWaiting && step.Kind != dag.StepSignal: // says more than a timer or signal that races it
		return of(record.TaskScheduled) - 1
	case s.State == record.TaskWaiting && j.GuardClosed(j.Plan.Graph, uint32(i)): // it ends with its race
		return of(record.TaskWaiting) + 1
	}
	return of(s.State)
}

// explainer collects the reasons for one task.
type explainer struct {
	v    View
	j    *job.Job
	step uint32
	sp   *job.StepPlan
	item bool // the task is one item of the step
	e    Explanation
}

func (x *explainer) add(r Reason) { x.e.Reasons = append(x.e.Reasons, r) }

func (x *explainer) jobEnded() {
	text := "the job finished as " + x.j.State.String()
	switch {
	case x.j.Failed:
		text += ": " + wording.Reason(x.j.EndReason(x.j.Plan.Graph))
	case x.j.Reason != "":
		text += ": " + wording.Reason(x.j.Reason)
	}
	if note := x.v.retryNote(x.j, x.j.Plan.Graph); note != "" {
		text += "; " + note
	}
	text += x.whyKept()
	x.add(Reason{Why: WhyJobEnded, Text: text, SinceMS: x.v.State.Shown(x.j.FinishedMS)})
	x.retriedMember()
	x.compensation()
}

// task explains a task that has a record.
func (x *explainer) task(ref record.TaskRef, tk *job.Task) {
	x.e.State, x.e.Shard = tk.State, ref.Shard
	if x.held(tk) && tk.State == record.TaskRetry {
		return
	}
	switch tk.State {
	case record.TaskBlocked:
		x.blocked()
	case record.TaskScheduled:
		x.scheduled(x.v.due(x.j, x.sp.Step, tk))
	case record.TaskWaiting:
		x.waiting(tk)
	case record.TaskPending:
		if x.j.State != record.JobPaused { // the tasks of a paused job are not queued
			if tk.AwaitsTrial() {
				x.isolated(ref, tk)
			}
			x.pending(ref)
		}
	case record.TaskStarted:
		x.running(tk)
	case record.TaskRetry:
		if !x.functionWaits(tk) {
			x.retry(ref, tk)
		}
	case record.TaskSuccess:
		x.add(Reason{Why: WhyDone, Text: "the task succeeded"})
	case record.TaskDead:
		x.add(Reason{
			Why:  WhyDead,
			Text: fmt.Sprintf("the task is dead after %d attempts and %d worker crashes%s", tk.Attempts, tk.Crashes, x.lastError(ref)),
		})
	case record.TaskCanceled:
		x.add(Reason{Why: WhyCanceled, Text: "the task was canceled" + refusal.ReasonSuffix(x.j.EndReason(x.j.Plan.Graph))})
	case record.TaskSkipped:
		text := "the job finished before the step could start"
		if !x.j.Failed && x.j.Reason == "" {
			text = cmp.Or(x.v.WhySkipped(x.j, x.step), text)
		}
		x.add(Reason{Why: WhySkipped, Text: "the step was skipped: " + text})
	case record.TaskExpired:
		x.add(Reason{Why: WhyExpired, Text: "the task did not start before its deadline"})
	case record.TaskUndone:
		x.add(Reason{Why: WhyUndone, Text: "the task ran, and was compensated because the job did not succeed"})
	}
}

// paused says since when and why the job is paused, and how to resume it.
func (x *explainer) paused() {
	h := x.v.pauseState(x.j, x.j.Plan.Graph)
	text := "the job is paused"
	if h.At != "" {
		text += " before step " + h.At
	}
	x.add(Reason{
		Why:     WhyJobPaused,
		Text:    text + refusal.ReasonSuffix(h.Reason) + "; resume it with " + x.command("resume", x.j.ID),
		SinceMS: h.SinceMS,
	})
}

// diskPaused adds the disk pause, if it is in effect, as the reason why what does not happen.
func (x *explainer) diskPaused(what string) {
	if s := &x.v.State; s.DiskPaused() {
		x.add(Reason{Why: WhyDiskFull, SinceMS: s.Shown(s.DiskPausedMS), Text: "the cluster " + what +
			" while its disks are nearly full: enlarge them or delete finished jobs; see `fanfold doctor`"})
	}
}

func (x *explainer) lastError(ref record.TaskRef) string {
	find := x.v.taskError
	if x.item {
		find = x.v.itemError
	}
	e := find(x.j.Plan.Graph, ref)
	if e == nil {
		return ""
	}
	return ": " + wording.Failure(e.Err)
}
