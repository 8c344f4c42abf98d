package view

import (
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// RerunStep says what a retry or a fork would do with a step.
type RerunStep struct {
	Name   string
	Action dag.RerunAction
	Why    string // the reason for Action, for display
	// Resumes reports whether the step continues work that it had started. Other steps that run
	// start from scratch.
	Resumes bool
	// For a map that resumes, ItemsKept of its Items have succeeded and are kept.
	ItemsKept, Items uint64
	// Child is the child job that the step resumes, and Steps are that job's steps.
	Child record.JobID
	Steps []RerunStep
}

// maxChildSteps limits how many steps of child jobs a plan lists.
const maxChildSteps = 1000

// RetryPlan lists what a retry of a job would keep and what it would run again. If partial is true,
// some child jobs were left out because of maxChildSteps. It returns the same refusals as the
// retry, except those that depend on the task types and worker versions in use, which only Apply
// knows.
func (v View) RetryPlan(id record.JobID) (plan []RerunStep, partial bool, err error) {
	defer record.Catch(&err)
	j := job.ReadJob(v.Disk, id)
	if j == nil {
		return nil, false, txn.UnknownJob(id[:]).Refusal
	}
	if r := v.MayRetry(id); r != nil {
		return nil, false, r
	}
	if v.Machine.Version() < meta.VersionRerun {
		return nil, false, refusal.New(refusal.CodeConflict,
			"a retry can be previewed from cluster version %d: run `fanfold cluster upgrade finish` when all nodes are upgraded",
			meta.VersionRerun)
	}
	p := retryPlanner{v: v, left: maxChildSteps}
	plan = p.plan(j)
	return plan, p.partial, nil
}

// retryPlanner follows a retry into the child jobs that it resumes.
type retryPlanner struct {
	v       View
	left    int // steps of child jobs that may still be listed
	partial bool
}

func (p *retryPlanner) plan(j *job.Job) []RerunStep {
	disk := p.v.Disk
	g := p.v.StoredGraph(j.Graph)
	history := j.History(disk, g)
	plan := rerunPlan(g, history, g.Rerun(history))
	if note := p.v.retryNote(j, g); note != "" {
		plan[j.FailedAt.Step].Why = note
	}
	for i := range plan {
		step := &plan[i]
		step.Resumes = step.Action == dag.RerunResume && history[i].Began
		if !step.Resumes {
			continue
		}
		if history[i].Compensated {
			step.Why = "its child jobs were compensated; they keep their other steps"
		}
		switch g.Steps[i].Kind {
		case dag.StepMap:
			if b := disk.Get(record.KeyGroup(j.ID, uint32(i))); b != nil {
				group := job.DecodeGroup(b)
				step.ItemsKept, step.Items = group.Ok, group.Total
			}
		case dag.StepJob, dag.StepExpand:
			p.follow(step, disk.Get(record.KeyChild(j.Ref(uint32(i)))))
		}
	}
	return plan
}

// follow adds the steps of the child job that link refers to. A link that is longer than an ID
// belongs to a child whose failure the parent has tolerated, and that child does not run again.
func (p *retryPlanner) follow(step *RerunStep, link []byte) {
	id, ok := record.JobIDOf(link)
	if !ok {
		return
	}
	child := job.ReadJob(p.v.Disk, id)
	if child == nil {
		step.Resumes, step.Why = false, "its child job was deleted"
		return
	}
	step.Child = id
	switch {
	case !child.State.Ended():
		step.Why = "its child job is still running"
	case job.AwaitsCompensation(p.v.Disk, id):
		step.Why = "the compensation of its child job has not finished"
	case len(child.Steps) > p.left:
		p.left, p.partial = 0, true
	default:
		p.left -= len(child.Steps)
		step.Steps = p.plan(child)
	}
}

func rerunPlan(g *dag.Graph, history []dag.StepHistory, actions []dag.RerunAction) []RerunStep {
	plan := make([]RerunStep, len(actions))
	for i, action := range actions {
		plan[i] = RerunStep{Name: g.Steps[i].Name, Action: action, Why: whyRerun(g, dag.StepID(i), history, actions)}
	}
	return plan
}

// whyRerun gives the reason for a step's action.
func whyRerun(g *dag.Graph, i dag.StepID, history []dag.StepHistory, actions []dag.RerunAction) string {
	s, h := g.Step(i), &history[i]
	switch action := actions[i]; {
	case action == dag.RerunKeep:
		return "it succeeded"
	case action == dag.RerunOmit && h.NotTaken:
		return "its branch was not taken"
	case action == dag.RerunOmit:
		return "the job continued without it"
	case h.Forced:
		return "the fork starts at or before it"
	case s.Finally:
		return "it is a finally step"
	case h.Compensated:
		return "it was compensated"
	case !h.Began:
		return "it has not run yet"
	case action == dag.RerunResume:
		return "it did not finish"
	}
	for _, d := range g.Dependencies(i) {
		if actions[d] > dag.RerunResume || (actions[d].Runs() && history[d].Succeeded) {
			return "it comes after " + g.Step(d).Name + ", which runs again"
		}
	}
	return "an earlier step runs again"
}
