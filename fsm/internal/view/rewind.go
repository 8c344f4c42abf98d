package view

import (
	"fmt"
	"strings"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// RetryPlanFrom is RetryPlan for a retry from a journal entry. For an unfinished job, it lists only
// the function.
func (v View) RetryPlanFrom(id record.JobID, from string) (plan []RerunStep, partial bool, err error) {
	defer record.Catch(&err)
	if from == "" {
		return v.RetryPlan(id)
	}
	cut, err := v.JournalCut(id, from)
	if err != nil {
		return nil, false, err
	}
	rewind, r := v.PlanRewind(id, cut)
	if r == nil && rewind.Root != nil {
		r = v.MayRetry(rewind.Root.ID)
	}
	if r != nil {
		return nil, false, r
	}
	own := rewind.Cuts[0]
	plan = []RerunStep{{Name: cut.Step, Action: dag.RerunResume, Resumes: true}}
	step := &plan[0]
	if rewind.Root != nil {
		p := retryPlanner{v: v, left: maxChildSteps}
		plan = p.plan(own.Job)
		partial = p.partial
		step = &plan[own.Step]
	}
	step.Why = v.describeCut(own.Job.Ref(own.Step), cut)
	if step.Action == dag.RerunRepeat {
		step.Why += ", or from the first one that was compensated"
	}
	if note := v.describeRewind(rewind); note != "" {
		step.Why += "; " + note
	}
	return plan, partial, nil
}

// RewindNote describes what a rewind does beyond running steps again, or returns "". Precondition:
// cut is from JournalCut of the same view.
func (v View) RewindNote(id record.JobID, cut *fsmpb.JournalCut) (note string, err error) {
	defer record.Catch(&err)
	if rewind, r := v.PlanRewind(id, cut); r == nil { // the command reports a refusal
		note = v.describeRewind(rewind)
	}
	return note, nil
}

func (v View) describeRewind(rewind *manage.Rewind) string {
	var notes []string
	var calls, compensations int
	for i, cut := range rewind.Cuts {
		ref := cut.Job.Ref(cut.Step)
		if i > 0 {
			notes = append(notes, fmt.Sprintf("the calling job %s is rewound to entry %d", cut.Job.ID, cut.Keep+1))
		}
		g := v.StoredGraph(cut.Job.Graph)
		if rewind.Root != nil && g.Rerun(cut.Job.History(v.Disk, g))[cut.Step] == dag.RerunRepeat {
			notes = append(notes, "the job was compensated, so its steps get new idempotency keys unless you keep them")
		}
		for n := job.ReadJournal(v.Disk, ref).Count; n > cut.Keep; n-- {
			switch job.ReadEntry(v.Disk, ref, n).Kind {
			case job.EntryCall:
				calls++
			case job.EntryCompensation:
				compensations++
			}
		}
	}
	if calls > 0 {
		notes = append(notes, fmt.Sprintf("calls that are removed, and would run again as new jobs: %d", calls))
	}
	if compensations > 0 && rewind.Root == nil {
		notes = append(notes, fmt.Sprintf("compensations that are removed without running: %d", compensations))
	}
	return strings.Join(notes, "; ")
}

// retryNoteOfCall is retryNote for the function that a failed call of j has run. Retrying j would
// only make that one replay its error.
func (v View) retryNoteOfCall(j *job.Job, call *job.Entry) string {
	child := job.ReadJob(v.Disk, call.Child)
	if child == nil || call.Copied || child.Opts.Depth <= j.Opts.Depth || v.State.Version < meta.VersionRewind {
		return ""
	}
	if note := v.retryNote(child, v.StoredGraph(child.Graph)); note != noteOfReplay {
		return note
	}
	return ""
}
