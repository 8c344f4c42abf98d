package view

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/batches"
	"github.com/fanfold/fanfold/fsm/children"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
	"github.com/fanfold/fanfold/fsm/undo"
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
	WhyIsolation   Why = "ISOLATION"    // it may have crashed workers, and waits to run apart from others
	WhyDebounce    Why = "DEBOUNCE"     // it starts once submissions with its key have paused
	WhyDiskFull    Why = "DISK_FULL"    // the cluster is paused until its disks have room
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
}

// Explanation says why a task is not done.
type Explanation struct {
	JobState record.JobState
	Step     string
	Shard    uint64
	State    record.TaskState // of the task, or of its step if the task has no record
	Reasons  []Reason         // most relevant first; never empty
}

// Explain says why a task is not done. If step is "", it picks the step that best explains the job.
// If shard is nil, it explains the step as a whole. It only reads the state that dispatch and the
// timers act on. It returns ErrNotFound for an unknown job, step or item.
func (v View) Explain(id record.JobID, step string, shard *uint64) (e Explanation, err error) {
	defer record.Catch(&err)
	j := kernel.ReadJob(v.Disk, id)
	if j == nil {
		return e, kernel.ErrNotFound
	}
	j.Plan = v.plan(j)
	i := v.mostRelevantStep(j)
	if step != "" {
		n, ok := j.Plan.Graph.Lookup(step)
		if !ok {
			return e, kernel.ErrNotFound
		}
		i = uint32(n)
	}
	x := &explainer{v: v, j: j, step: i, sp: &j.Plan.Steps[i]}
	x.e = Explanation{JobState: j.State, Step: x.sp.Step.Name, State: j.Steps[i].State}
	if j.State.Ended() {
		x.jobEnded()
	} else {
		x.losers()
	}
	if j.State == record.JobPaused {
		x.paused()
	}
	switch {
	case x.sp.Plain() && shard != nil && *shard != 0:
		return e, kernel.ErrNotFound
	case x.sp.Plain():
		x.task(j.Ref(i), &j.Steps[i].Task)
	case shard == nil:
		x.group()
	default:
		err = x.shard(*shard)
	}
	return x.e, err
}

// mostRelevantStep returns the step that best explains a job's state. Failed and retrying steps
// come first, then queued and running ones, then those that wait for something else. A fold that
// has started together with its map but has no values yet counts as blocked.
func (v View) mostRelevantStep(j *kernel.Job) (best uint32) {
	rank := func(i uint32) int {
		order := []record.TaskState{
			record.TaskDead, record.TaskRetry, record.TaskPending, record.TaskStarted, record.TaskScheduled,
			record.TaskWaiting, record.TaskBlocked, record.TaskExpired, record.TaskCanceled, record.TaskUndone,
			record.TaskSkipped, record.TaskSuccess,
		}
		s := j.Steps[i].State
		if s == record.TaskPending && j.Steps[i].Waiting > 0 {
			s = record.TaskBlocked
		}
		if s == record.TaskBlocked && j.Plan.Steps[i].Step.Finally { // a finally step waits for all the others
			return len(order)
		}
		return slices.Index(order, s)
	}
	for i := range j.Steps {
		if rank(uint32(i)) < rank(best) {
			best = uint32(i)
		}
	}
	return best
}

// explainer collects the reasons for one task.
type explainer struct {
	v    View
	j    *kernel.Job
	step uint32
	sp   *kernel.StepPlan
	item bool // the task is one item of the step
	e    Explanation
}

func (x *explainer) add(r Reason) { x.e.Reasons = append(x.e.Reasons, r) }

func (x *explainer) jobEnded() {
	text := "the job finished as " + x.j.State.String()
	switch {
	case x.j.Failed:
		text += ": " + x.j.EndReason(x.j.Plan.Graph)
	case x.j.Reason != "":
		text += ": " + x.j.Reason
	}
	x.add(Reason{Why: WhyJobEnded, Text: text, SinceMS: x.v.State.Shown(x.j.FinishedMS)})
	if u := kernel.UndoingOf(x.v.Disk, x.j.ID); u != nil && u.State != 0 {
		text := "job " + u.By.String() + " is running its compensation"
		switch {
		case u.State == kernel.UndoDone:
			text = "its compensation has finished"
		case u.State == kernel.UndoStuck && u.By.IsZero():
			text = "its compensation FAILED: " + u.Why
		case u.State == kernel.UndoStuck:
			text = "its compensation FAILED: " + u.Why + "; resume it with `fanfold job retry " + u.By.String() + "`"
		}
		if r, held := x.v.compensationHeld(u.By); held && u.State == kernel.UndoRuns {
			text = "job " + u.By.String() + " will compensate it; " + r.Text
		}
		x.add(Reason{Why: WhyJobEnded, Text: text, Job: u.By})
	}
}

// task explains a task that has a record.
func (x *explainer) task(ref record.TaskRef, tk *kernel.Task) {
	x.e.State, x.e.Shard = tk.State, ref.Shard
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
		x.running(ref, tk)
	case record.TaskRetry:
		x.retry(ref, tk)
	case record.TaskSuccess:
		x.add(Reason{Why: WhyDone, Text: "the task succeeded"})
	case record.TaskDead:
		x.add(Reason{
			Why:  WhyDead,
			Text: fmt.Sprintf("the task is dead after %d attempts and %d worker crashes%s", tk.Attempts, tk.Crashes, x.lastError(ref)),
		})
	case record.TaskCanceled:
		x.add(Reason{Why: WhyCanceled, Text: "the task was canceled" + kernel.Because(x.j.EndReason(x.j.Plan.Graph))})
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
		Text:    text + kernel.Because(h.Reason) + "; resume it with `fanfold job resume " + x.j.ID.String() + "`",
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
	return ": " + e.Err.GetMessage()
}

// blocked lists the dependencies that are not done.
func (x *explainer) blocked() {
	if len(x.j.Opts.UndoOf) > 0 {
		if r, held := x.v.compensationHeld(x.j.ID); held {
			x.add(r)
			return
		}
	}
	var names, texts []string
	for _, d := range x.j.Plan.Graph.Dependencies(dag.StepID(x.step)) {
		if s := x.j.Steps[d].State; !kernel.Done(s) {
			name := x.j.Plan.Graph.Step(d).Name
			names = append(names, name)
			texts = append(texts, name+" ("+s.String()+")")
		}
	}
	if len(names) > 0 {
		const maxNames = 20 // a step can wait for thousands
		text := "waiting for "
		if s := x.sp.Step; s.Kind == dag.StepSome {
			text += "the " + s.What() + ": "
		}
		text += strings.Join(texts[:min(len(texts), maxNames)], ", ")
		if n := len(texts) - maxNames; n > 0 {
			text += fmt.Sprintf(" and %d more", n)
		}
		x.add(Reason{Why: WhyBlocked, Text: text, Steps: names})
	}
	if !x.j.State.Ended() && x.sp.Step.Finally && len(names) == 0 {
		x.add(Reason{Why: WhyBlocked, Text: "a finally step starts when all other steps and the compensation of race losers have finished"})
	} else if !x.j.State.Ended() && !x.jobHeld() && len(names) == 0 { // deferred to a later entry
		x.add(Reason{Why: WhyBlocked, Text: "about to start: many steps became ready at the same time"})
	}
}

// waiting says which signal or child job a step waits for.
func (x *explainer) waiting(tk *kernel.Task) {
	if x.sp.Step.Kind == dag.StepCompensate {
		x.compensatingChildren(tk)
		return
	}
	if m := children.ManyOf(x.v.Disk, x.j.Ref(x.step)); x.sp.Step.Kind == dag.StepJobs && m != nil {
		if m.Next < m.Total {
			x.diskPaused("starts no child jobs")
		}
		x.add(x.waitingForChildren(m, tk))
		return
	}
	if x.sp.Step.Kind != dag.StepSignal {
		r := Reason{Why: WhyWaiting, Text: "waiting for a child job", SinceMS: x.v.State.Shown(kernel.SinceMS(tk.Seq))}
		if b := x.v.Disk.Get(record.KeyChild(x.j.Ref(x.step))); b != nil {
			r.Job = record.JobID(b)
			r.Text = "waiting for child job " + r.Job.String()
		} else {
			x.diskPaused("starts no child jobs")
		}
		x.add(r)
		return
	}
	if x.j.GuardClosed(x.v.StoredGraph(x.j.Graph), x.step) {
		x.add(Reason{Why: WhyWaiting, Text: "another branch of its race was chosen; it takes no signal and ends with the race"})
		return
	}
	text := "waiting for signal " + x.sp.Step.Task
	if at := x.sp.Opts.Subject; at != "" {
		text += ", addressed by job ID" + x.subjectHint(at)
	}
	x.add(Reason{Why: WhyWaiting, Text: text, SinceMS: x.v.State.Shown(kernel.SinceMS(tk.Seq)), UntilMS: x.v.due(x.j, x.sp.Step, tk)})
}

// subjectHint returns the text that names the step's subject, which is at JSON pointer at in its
// input.
func (x *explainer) subjectHint(at string) string {
	doc := &limitedBuffer{left: kernel.InlineMax}
	if err := x.v.TaskInput(doc, x.j.Ref(x.step)); err != nil {
		return ""
	}
	return fmt.Sprintf(" or by subject %.100s", dag.Part(doc.Bytes(), at))
}

// waitingForChildren explains a step that runs a child job for each item, and names the first
// running child.
func (x *explainer) waitingForChildren(m *children.Many, tk *kernel.Task) Reason {
	r := Reason{Why: WhyWaiting, SinceMS: x.v.State.Shown(kernel.SinceMS(tk.Seq)),
		Text: fmt.Sprintf("waiting for %d child jobs; %d of %d items have started", m.Live, m.Next, m.Total)}
	for n := range m.Next {
		at := x.j.Ref(x.step)
		at.Shard = n + 1
		if b := x.v.Disk.Get(record.KeyChild(at)); b != nil && x.v.Disk.Get(record.KeyResult(at)) == nil && !children.WrittenOff(x.v.Disk, at) {
			r.Job = record.JobID(b)
			r.Text += fmt.Sprintf("; the first running child is job %s (item %d)", r.Job, n)
			break
		}
	}
	return r
}

// scheduled explains a step that has not started because of its own delay, or its job's start time
// or unique key.
func (x *explainer) scheduled(due int64) {
	if x.sp.Step.Until != nil && due > 0 && !x.j.Waits(&x.v.State) {
		x.add(Reason{Why: WhyScheduled, Text: fmt.Sprintf("starts at the time given by %s", x.sp.Step.Until), UntilMS: due})
	} else if ms := x.sp.Opts.DelayMS; ms > 0 && !x.j.Waits(&x.v.State) {
		x.add(Reason{
			Why:     WhyScheduled,
			Text:    fmt.Sprintf("starts %v after its dependencies finish", time.Duration(ms)*time.Millisecond),
			UntilMS: due,
		})
	} else if !x.jobHeld() {
		x.add(Reason{Why: WhyScheduled, Text: "the job is not due yet", UntilMS: due})
	}
}

// jobHeld adds the reasons that hold back the whole job, which are its start time and its unique
// key. It reports whether there were any.
func (x *explainer) jobHeld() bool {
	u := batches.Of(x.v.View).Unique(x.j, x.j.Plan.Graph.Name)
	waits := x.j.ByWall || x.j.NotBefore > x.v.NowMS()
	start := x.j.NotBefore
	if !x.j.ByWall {
		start = x.v.State.Shown(start)
	}
	if u != nil && !u.WaitsFor.IsZero() {
		x.add(Reason{Why: WhyKeepLatest, Job: u.WaitsFor, Text: fmt.Sprintf(
			"only one job runs at a time for key %q: this job, the latest, starts when job %s finishes", u.Unique.Key, u.WaitsFor)})
		if waits {
			x.add(Reason{Why: WhyScheduled, Text: "the job is not due yet", UntilMS: start})
		}
		return true
	}
	switch {
	case !waits:
		return false
	case u != nil && u.Unique.Mode == fsmpb.Unique_DEBOUNCE:
		x.add(Reason{Why: WhyDebounce, UntilMS: start, Text: fmt.Sprintf(
			"debounced: starts when key %q has had no submission for %d ms", u.Unique.Key, u.Unique.PeriodMs)})
	default:
		x.add(Reason{Why: WhyScheduled, Text: "the job is not due yet", UntilMS: start})
	}
	return true
}

func (x *explainer) retry(ref record.TaskRef, tk *kernel.Task) {
	text := fmt.Sprintf("attempt %d of %d failed%s; waiting to retry", tk.Attempts, x.sp.Retry.MaxAttempts, x.lastError(ref))
	if tk.Suspect() {
		text = "its worker was lost; waiting to run again"
	} else if tk.Attempts == 0 {
		text = "the task snoozed itself"
	}
	x.add(Reason{Why: WhyRetry, Text: text, UntilMS: x.v.State.Shown(tk.Due)})
}

func (x *explainer) running(ref record.TaskRef, tk *kernel.Task) {
	r := Reason{Why: WhyRunning, Session: tk.Session, Fence: tk.Fence, Worker: x.v.worker(tk.Session), Queue: x.sp.Opts.Queue}
	r.Text = fmt.Sprintf("attempt %d is running on worker %s", tk.Attempts+1, r.Worker)
	if b := x.v.Disk.Get(record.KeyLease(tk.Session, tk.Fence)); b != nil {
		l := kernel.DecodeLease(bytes.Clone(b))
		r.SinceMS, r.UntilMS = x.v.State.Shown(l.GrantedMS), x.v.State.Shown(l.LimitMS)
	}
	x.add(r)
}

// losers explains a running job that cannot end until the losing branches of its races are
// compensated.
func (x *explainer) losers() {
	if !x.j.Plan.Graph.Compensable() {
		return
	}
	if u := kernel.UndoingOf(x.v.Disk, x.j.ID); u != nil && u.State == kernel.UndoRuns && kernel.Done(x.j.Steps[x.step].State) {
		x.add(Reason{
			Why:  WhyWaiting,
			Text: "waiting for job " + u.By.String() + ", which compensates the losing branch of a race", Job: u.By,
		})
	}
}

// compensatingChildren explains a step of a compensation job that waits for child jobs.
func (x *explainer) compensatingChildren(tk *kernel.Task) {
	r := Reason{Why: WhyWaiting, Text: "waiting for the compensation of child jobs", SinceMS: x.v.State.Shown(kernel.SinceMS(tk.Seq))}
	r.Job = undo.AwaitedBy(x.v.Disk, x.j.Ref(x.step))
	if !r.Job.IsZero() {
		r.Text = "waiting for job " + r.Job.String() + ", which compensates a child job"
	}
	x.add(r)
}
