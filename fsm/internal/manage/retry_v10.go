package manage

import (
	"cmp"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/uncertaineffect"
)

// This file decides about a retry with an input before meta.VersionRepair. What it accepts must not
// change. Its messages are not stored.

// PlanInputChangeV10 decides what a retry of j with an input does, or returns nil if that input equals
// the job's. It changes nothing. uncompensated is the job's uncertaineffect.List. Precondition: j
// may be retried.
//
// Refusals: INVALID, TOO_LARGE, CONFLICT.
func PlanInputChangeV10(
	a Ancestry, j *job.Job, input []byte, uncompensated []uncertaineffect.Task,
) (*InputChange, *refusal.Refusal) {
	g, history := j.Plan.Graph, a.History(j)
	c, r := CompareInput(a, j, input, history, g.Rerun(history))
	if c == nil {
		return nil, r
	}
	if r := cmp.Or(mayGetInput(a, j), c.checkDecisionsV10(a, j, history), needsRepairs(c.RefuseUnread(j))); r != nil {
		return nil, r
	}
	for i, h := range history {
		if r := c.checkStepV10(a, j, uint32(i), h, uncompensated); r != nil {
			return nil, needsRepairs(r)
		}
		if c.Changed[i] && !g.Steps[i].Waits() {
			c.startOver(uint32(i), h)
		}
	}
	return c, nil
}

// needsRepairs adds to a refusal, which may be nil, how to get the retry that has fewer of them.
func needsRepairs(r *refusal.Refusal) *refusal.Refusal {
	if r != nil {
		r.Message += ". Repairing this job needs a finished upgrade: run `fanfold cluster upgrade finish`"
	}
	return r
}

func (c *InputChange) checkDecisionsV10(a Ancestry, j *job.Job, history []dag.StepHistory) *refusal.Refusal {
	if i, found := c.decidedStep(a, j, history); found {
		return needsRepairs(refusal.New(refusal.CodeConflict, keepsDecision, j.Plan.Graph.Step(i).Name))
	}
	return nil
}

func (c *InputChange) checkStepV10(
	a Ancestry, j *job.Job, i uint32, h dag.StepHistory, uncompensated []uncertaineffect.Task,
) *refusal.Refusal {
	s := j.Plan.Steps[i].Step
	if c.Outdated[i] && s.Compensable() {
		return refusal.New(refusal.CodeConflict, needsOldInput, s.Name)
	}
	repeatsAnyway := s.Finally && c.Actions[i] != dag.RerunResume
	if c.Changed[i] && !repeatsAnyway && mayHaveActedV10(a, j, i, h, uncompensated) {
		return refusal.New(refusal.CodeConflict,
			"the input cannot change, because step %s may have had an effect", s.Name)
	}
	return nil
}

func mayHaveActedV10(a Ancestry, j *job.Job, i uint32, h dag.StepHistory, uncompensated []uncertaineffect.Task) bool {
	s, step := &j.Steps[i], j.Plan.Steps[i].Step
	for _, task := range uncompensated {
		if task.Job == j.ID && task.Step == step.Name && task.Key != "" {
			return true
		}
	}
	switch {
	case !h.Began:
		return s.Marked(job.MarkMayHaveActed)
	case step.Waits():
		return step.Child()
	case !step.Single():
		if g := j.Plan.Graph; g.Streams(dag.StepID(i)) { // its tasks need the results of its map
			i = uint32(step.Input.StepID())
		}
		return startedGroup(a, j, i) != nil
	}
	if journal := job.ReadJournal(a, j.Ref(i)); journal.Count > 0 || journal.BegunStep() != nil {
		return true
	}
	return !h.Compensated && (s.Saves > 0 || !s.OnlyRejected())
}

// startedGroup returns the group of a map or fold that has started a task, or nil.
func startedGroup(a Ancestry, j *job.Job, i uint32) *job.Group {
	stored := a.Get(record.KeyGroup(j.ID, i))
	if stored == nil {
		return nil
	}
	group := job.DecodeGroup(stored)
	emptyFold := j.Plan.Steps[i].Step.Kind == dag.StepFold && group.Limit == 0 // Next does not count its task
	if group.Next == 0 && group.Ok+group.Dead == 0 && !emptyFold {
		return nil
	}
	return group
}

// prepareInputV10 plans a retry with an input. It returns nil for a plain retry.
func prepareInputV10(t *txn.Tx, j *job.Job, input []byte) (*InputChange, *refusal.Refusal) {
	if len(input) == 0 || !t.Since(meta.VersionRetryInput) {
		return nil, nil
	}
	t.FlushGroups(j)
	c, r := PlanInputChangeV10(t, j, input, uncertaineffect.List(t, j, j.Plan.Graph))
	if c == nil {
		return nil, r
	}
	return c, c.storeInput(t, j, input)
}
