package view

import (
	"fmt"
	"strings"
	"time"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/batches"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/unique"
)

// blocked explains a step that has not started.
func (x *explainer) blocked() {
	if len(x.j.Opts.UndoOf) > 0 {
		if r, held := x.v.compensationHeld(x.j.ID); held {
			x.add(r)
			return
		}
	}
	r, waits := x.dependencies()
	if waits {
		x.add(r)
	}
	switch {
	case x.j.State.Ended(), x.jobHeld():
	case waits:
		x.followDependencies()
	case x.sp.Step.Finally:
		x.add(Reason{Why: WhyBlocked, Text: "a finally step starts when all other steps and the compensation of race losers have finished"})
		x.followSteps(func(i dag.StepID) bool { return !x.j.Plan.Steps[i].Step.Finally })
		x.losers()
	default:
		x.deferred("about to start")
	}
}

// dependencies lists the steps that the step needs and that are not done.
func (x *explainer) dependencies() (r Reason, waits bool) {
	const maxNames = 20 // a step can wait for thousands
	var texts []string
	for _, d := range x.j.Plan.Graph.Dependencies(dag.StepID(x.step)) {
		if s := x.j.Steps[d].State; !job.IsDone(s) {
			name := x.j.Plan.Graph.Step(d).Name
			r.Steps = append(r.Steps, name)
			texts = append(texts, name+" ("+s.String()+")")
		}
	}
	r.Why, r.Text = WhyBlocked, "waiting for "
	if s := x.sp.Step; s.Kind == dag.StepSome {
		r.Text += "the " + s.What() + ": "
	}
	r.Text += strings.Join(texts[:min(len(texts), maxNames)], ", ")
	if n := len(texts) - maxNames; n > 0 {
		r.Text += fmt.Sprintf(" and %d more", n)
	}
	return r, len(texts) > 0
}

// followDependencies follows the most relevant step that this one depends on, directly or not.
func (x *explainer) followDependencies() {
	g, needed := x.j.Plan.Graph, make([]bool, len(x.j.Steps))
	for i := dag.StepID(x.step) + 1; i > 0; i-- { // dependencies precede their step
		if at := i - 1; uint32(at) == x.step || (needed[at] && !x.j.Steps[at].State.Ended()) {
			for _, d := range g.Dependencies(at) {
				needed[d] = true
			}
		}
	}
	x.followSteps(func(i dag.StepID) bool { return needed[i] })
}

// followSteps follows the most relevant of some steps of the job, if one of them is unfinished.
func (x *explainer) followSteps(among func(dag.StepID) bool) {
	candidate := func(i dag.StepID) bool { return among(i) && !x.j.Steps[i].State.Ended() }
	if i := x.v.mostRelevantStep(x.j, candidate); candidate(i) {
		x.follow(blocker{x.j.ID, x.j.Plan.Steps[i].Step.Name})
	}
}

const (
	// soonMS is how far ahead a timer counts as about to fire.
	soonMS = 1000
	// maxTimersRead limits the search for such a timer.
	maxTimersRead = 10_000
)

// deferred explains a running job that waits for nothing that a user controls. It says what happens
// next only if a timer shows that the cluster has put the job off to a later log entry.
func (x *explainer) deferred(next string) {
	if x.j.State != record.JobRunning {
		return
	}
	read, found := 0, false
	x.v.Disk.Scan([]byte{record.TagTimer}, record.KeyTimer(x.v.NowMS()+soonMS, 0, record.TaskRef{}), func(k, _ []byte) bool {
		_, _, ref := record.ParseTimer(k)
		read, found = read+1, ref.Job == x.j.ID
		return !found && read < maxTimersRead
	})
	switch {
	case found:
		x.add(Reason{Why: WhyBlocked, Text: next})
	case read == maxTimersRead:
		x.add(Reason{Why: WhyUnknown, Text: "the job shows no reason to wait, and the cluster is working through a backlog of timers"})
	default:
		x.add(Reason{Why: WhyUnknown, Text: "the job shows no reason to wait; if this lasts, report a bug with `fanfold debug bundle`"})
	}
}

// waiting says which signal or child job a step waits for.
func (x *explainer) waiting(tk *job.Task) {
	since := x.v.State.Shown(meta.SeqTimeMS(tk.Seq))
	switch x.sp.Step.Kind {
	case dag.StepCompensate:
		x.compensatingChildren(since)
	case dag.StepTask:
		x.function(tk, since)
	case dag.StepJobs:
		x.children(since)
	case dag.StepSignal:
		x.signal(tk, since)
	default:
		x.child(since)
	}
}

func (x *explainer) signal(tk *job.Task, sinceMS int64) {
	if x.j.GuardClosed(x.j.Plan.Graph, x.step) {
		x.add(Reason{Why: WhyWaiting, Text: "another branch of its race was chosen; it takes no signal and ends with the race"})
		return
	}
	text := "waiting for signal " + x.sp.Step.Task
	if at := x.sp.Opts.Subject; at != "" {
		text += ", addressed by job ID" + x.subjectHint(at)
	}
	x.add(Reason{Why: WhyWaiting, Text: text, SinceMS: sinceMS, UntilMS: x.v.due(x.j, x.sp.Step, tk)})
	x.unconsumedSignals()
}

// subjectHint returns the text that names the step's subject, which is at JSON pointer at in its
// input.
func (x *explainer) subjectHint(at string) string {
	doc := &limitedBuffer{left: job.MaxInline}
	if err := x.v.TaskInput(doc, x.j.Ref(x.step)); err != nil {
		return ""
	}
	return fmt.Sprintf(" or by subject %.100s", dag.Part(doc.Bytes(), at))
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
	} else if x.jobHeld() {
		return
	} else if due > x.v.WallMS() {
		x.add(Reason{Why: WhyScheduled, Text: "the job is not due yet", UntilMS: due})
	} else {
		x.deferred("about to start")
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
		x.waitFor(x.keyReason(u))
		if line, _ := unique.LineOf(x.v.Disk, x.j, x.j.Plan.Graph.Name); !line.Cancellation.IsZero() {
			x.add(Reason{Why: WhyKeyHeld, Text: "the key is kept until the bulk operation or batch " +
				line.Cancellation.String() + ", which is canceling jobs, has examined the next in line"})
		}
		if waits && u.Unique.Mode != fsmpb.Unique_DEBOUNCE { // the start time of a debounced job is its next check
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

// keyReason explains a job that waits for the holder of its key.
func (x *explainer) keyReason(u *batches.UniqueView) Reason {
	r := Reason{Why: WhyKeepLatest, Job: u.WaitsFor, Text: fmt.Sprintf(
		"only one job runs at a time for key %q: this job, the latest, starts when job %s finishes", u.Unique.Key, u.WaitsFor)}
	if u.Unique.OnConflict != fsmpb.Unique_WAIT {
		return r
	}
	r.Why, r.Position = WhyKeyHeld, u.Ahead+1
	r.Text = fmt.Sprintf("waiting for key %q, which job %s holds; this job is next", u.Unique.Key, u.WaitsFor)
	if u.Ahead > 0 {
		r.Text = fmt.Sprintf("waiting for key %q, which job %s holds; up to %d of the %d waiting jobs come first", u.Unique.Key, u.WaitsFor, u.Ahead, u.Waiting)
	}
	if x.j.Round == 0 { // a retry joins the queue later
		r.SinceMS = x.v.State.Shown(x.j.CreatedMS)
	}
	return r
}
