package view

import (
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// RerunStep says what a retry or a fork would do with a step.
type RerunStep struct {
	Name   string
	Action dag.RerunAction
	Why    string // for people
	// ItemsKept is how many items of a map that resumes have succeeded, out of Items.
	ItemsKept, Items uint64
}

// RetryPlan lists what a retry of a job would keep and what it would run again. It returns the
// retry's own refusal if the job has succeeded, is running or is being compensated.
func (v View) RetryPlan(id record.JobID) (plan []RerunStep, err error) {
	defer record.Catch(&err)
	j := kernel.ReadJob(v.Disk, id)
	if j == nil {
		return nil, kernel.ErrNotFound
	}
	if r := j.MayRetry(); r != nil {
		return nil, r
	}
	if r := kernel.UndoingOf(v.Disk, id).MayRetry(id); r != nil {
		return nil, r
	}
	if v.M.Version() < kernel.VersionRerun {
		return nil, kernel.Refuse(kernel.CodeConflict, "a retry can be previewed from cluster version %d: run `fanfold cluster upgrade finish` when all nodes are upgraded", kernel.VersionRerun)
	}
	g := v.M.Graphs.Get(v.Disk, j.Graph)
	history := j.History(v.Disk, g)
	plan = rerunPlan(g, history, g.Rerun(history))
	for i := range plan {
		if plan[i].Action != dag.RerunResume || g.Step(dag.StepID(i)).Kind != dag.StepMap {
			continue
		}
		if b := v.Disk.Get(record.KeyGroup(id, uint32(i))); b != nil {
			group := kernel.DecodeGroup(b)
			plan[i].ItemsKept, plan[i].Items = group.Ok, group.Total
		}
	}
	return plan, nil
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
	case action == dag.RerunOmit && h.Began:
		return "the job continued without it"
	case action == dag.RerunOmit:
		return "its branch was not taken"
	case h.Forced:
		return "the fork starts at or before it"
	case s.Finally:
		return "it is a finally step"
	case h.Compensated && s.Child() && action == dag.RerunResume:
		return "its child jobs were compensated; they keep their other steps"
	case h.Compensated:
		return "it was compensated"
	case !h.Began:
		return "it has not run yet"
	case action == dag.RerunResume:
		return "it did not finish"
	}
	for _, d := range g.Dependencies(i) {
		if actions[d] > dag.RerunResume || actions[d].Runs() && history[d].Succeeded {
			return "it comes after " + g.Step(d).Name + ", which runs again"
		}
	}
	return "an earlier step runs again"
}
