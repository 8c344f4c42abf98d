package view

import (
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/undo"
)

// losers explains a running job that cannot end until the losing branches of its races are
// compensated.
func (x *explainer) losers() {
	if !x.j.Plan.Graph.Compensable() {
		return
	}
	if u := kernel.UndoingOf(x.v.Disk, x.j.ID); u != nil && u.State == kernel.UndoRuns && kernel.Done(x.j.Steps[x.step].State) {
		x.add(Reason{Why: WhyWaiting, Text: "waiting for job " + u.By.String() + ", which compensates the losing branch of a race", Job: u.By})
	}
}

// compensatingChildren explains a step of a compensation job that waits for child jobs.
func (x *explainer) compensatingChildren(tk *kernel.Task) {
	r := Reason{Why: WhyWaiting, Text: "waiting for the compensation of child jobs", SinceMS: x.v.State.Shown(kernel.SinceMS(tk.Seq))}
	if r.Job = undo.AwaitedBy(x.v.Disk, x.j.Ref(x.step)); !r.Job.IsZero() {
		r.Text = "waiting for job " + r.Job.String() + ", which compensates a child job"
	}
	x.add(r)
}
