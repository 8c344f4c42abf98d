package view

import (
	"bytes"
	"cmp"
	"fmt"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/dag/wording"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/children"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/nodestats"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
)

// ActivityView describes what a job is doing.
type ActivityView struct {
	Activity Activity // 0 if the job has finished
	Detail   string
	// Route, Step and Partition belong to the step that determines the activity. If there is no
	// such step, Route and Partition are the job's first ones.
	nodestats.Route
	Step, Partition      string
	Attempt, MaxAttempts uint32
	SinceMS, UntilMS     int64
	Limit                *fsmpb.Limit
	Signal, Worker       string
	Job                  record.JobID
	LastError            string
}

// Activity describes what a job is doing. It considers the steps with the given queue and task (""
// for any), or all steps if none of those is active. It returns ErrNotFound for an unknown job.
func (v View) Activity(id record.JobID, queue, task string) (a ActivityView, err error) {
	defer record.Catch(&err)
	j := job.ReadJob(v.Disk, id)
	if j == nil {
		return a, job.ErrNotFound
	}
	s := v.Summarizer().summarize(j)
	throttles := map[uint32]dispatch.Throttle{}
	held := func(d *StepActivity) bool {
		throttles[d.Step] = v.Machine.ThrottleOf(d.Route, d.Partition)
		return throttles[d.Step].Held
	}
	var at int
	a.Activity, at = s.Current(queue, task, held)
	if a.Activity == 0 {
		a.Activity, at = s.Current("", "", held)
	}
	g := v.StoredGraph(j.Graph)
	a.Partition = s.Partition
	if len(s.Routes) > 0 {
		a.Route = s.Routes[0]
	}
	switch {
	case at >= 0:
		d := &s.Steps[at]
		a.Step, a.Partition = g.Steps[d.Step].Name, d.Partition
		a.Route = cmp.Or(d.Route, nodestats.Route{Namespace: j.Namespace, Queue: a.Queue})
		v.describe(&a, j, g, d.Step, throttles[d.Step])
	case a.Activity == ActivityPaused:
		h := v.pauseState(j, g)
		a.Step = h.At
		a.SinceMS = h.SinceMS
		a.Detail = "paused" + refusal.ReasonSuffix(h.Reason)
	case a.Activity == ActivityCompensating:
		a.Job = job.ReadCompensation(v.Disk, id).By
		a.Detail = "job " + a.Job.String() + " is running its compensation"
	}
	return a, nil
}

// describe adds the details of a step's activity.
func (v View) describe(a *ActivityView, j *job.Job, g *dag.Graph, i uint32, t dispatch.Throttle) {
	s, tk := &g.Steps[i], &j.Steps[i].Task
	group, seq := v.group(j, s, i), tk.Seq
	if group != nil {
		seq = group.Seq
	} else if s.Kind == dag.StepTask {
		a.Attempt, a.MaxAttempts = tk.Attempts+1, max(job.MaxAttempts(v.Disk, j.Ref(i), s), uint32(tk.RaisedLimit))
		if tk.Tries > 0 {
			a.LastError = refusal.Truncate(wording.Failure(v.lastError(j.Ref(i))), errorPrefixBytes)
		}
	}
	if seq != 0 && a.Activity != ActivityRetry {
		a.SinceMS = v.State.Shown(meta.SeqTimeMS(seq))
	}
	switch a.Activity {
	case ActivityStarted:
		if group != nil {
			a.Detail = fmt.Sprintf("step %s: %d running, %d done", s.Name, group.Held, group.Ok)
			break
		}
		a.Worker = v.worker(tk.Session)
		a.Detail = "running on " + a.Worker
		if b := v.Disk.Get(record.KeyLease(tk.Session, tk.Fence)); b != nil {
			a.SinceMS = v.State.Shown(dispatch.DecodeLease(bytes.Clone(b)).GrantedMS)
		}
	case ActivityRetry:
		v.eachRetry(j, g, i, func(r RetryView) bool {
			a.UntilMS, a.LastError = r.DueMS, wording.Message(r.ErrorType, r.Message)
			return false
		})
		a.Detail = fmt.Sprintf("backing off before attempt %d of %d", a.Attempt, a.MaxAttempts)
		if group != nil {
			a.Detail = fmt.Sprintf("step %s: %d backing off, %d done", s.Name, group.Retry, group.Ok)
		} else if tk.Placement == job.AwaitsWorker {
			a.Detail = awaitsWorkerText(a.Task)
		} else if s.Function() {
			if x := v.holdOf(j, i); x != nil {
				a.Detail = holdText(x)
			}
		}
	case ActivityThrottled:
		a.Limit, a.UntilMS = t.Limit, t.UntilMS
		a.Detail = throttleText(t, a.Task, a.Partition)
	case ActivityPending:
		a.Detail = "queued in " + a.Queue
		if t.QueuePaused {
			a.Detail += ", which is paused"
		}
	default:
		v.describeWait(a, j, i)
	}
}

// describeWait adds the details of a WAITING or SCHEDULED step, using the texts of Explain.
func (v View) describeWait(a *ActivityView, j *job.Job, i uint32) {
	j.Plan = v.plan(j)
	x := &explainer{v: v, j: j, step: i, sp: &j.Plan.Steps[i]}
	switch tk := &j.Steps[i].Task; {
	case tk.State == record.TaskWaiting && x.sp.Step.Kind == dag.StepJobs:
		// Skip Explain's search for the first running child, which is linear in the number of
		// items.
		if m := children.ManyOf(v.Disk, j.Ref(i)); m != nil {
			x.add(Reason{Text: childCounts(m)})
		}
	case tk.State == record.TaskWaiting || tk.State == record.TaskScheduled:
		x.task(j.Ref(i), tk)
	case !x.jobHeld():
		x.add(Reason{Text: "about to continue"})
	}
	if len(x.e.Reasons) > 0 {
		r := x.e.Reasons[0]
		a.Detail = r.Text
		a.Job = r.Job
		a.UntilMS = r.UntilMS
	}
	if a.Activity == ActivityWaiting && x.sp.Step.Kind == dag.StepSignal {
		a.Signal = x.sp.Step.Task
	} else if x.sp.Step.Function() && j.Steps[i].State == record.TaskWaiting {
		a.Signal = job.WaitOf(v.Disk, j.Ref(i)).Signal
	}
}

func (v View) lastError(ref record.TaskRef) *fsmpb.Error {
	return v.Disk.LastError(ref, record.KeyAttempt(ref, job.StepErrorNumber))
}

// InputPreview returns up to n bytes from the start of a job's input, or "" if the input is a blob.
func (v View) InputPreview(id record.JobID, n int) (text string, err error) {
	defer record.Catch(&err)
	b := v.Disk.Get(record.KeyJob(id))
	if b == nil {
		return "", job.ErrNotFound
	}
	j := job.DecodeJob(id, b)
	inline := unwrapInput(j, j.InputOf(v.Disk, id).Inline)
	return string(bytes.ToValidUTF8(inline[:min(len(inline), n)], nil)), nil
}
