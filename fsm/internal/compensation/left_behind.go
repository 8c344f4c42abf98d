package compensation

import (
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/uncertaineffect"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// A job can continue without some tasks of a step: it catches or tolerates their failure, or has
// enough results. With dag.Options.UndoUncertain, those tasks are compensated like the losers of a
// race. The step keeps its result, and its successful items are still compensated if the job fails.

// leftBehind returns the scope of those tasks, and whether there are any.
func leftBehind(t *txn.Tx, j *job.Job) (s scope, found bool) {
	add := func(i uint32) {
		if !uncertaineffect.LeftBehind(t, j, i) {
			return
		}
		if !found {
			s = scope{steps: make([]bool, len(j.Steps)), uncertainOnly: true}
			found = true
		}
		s.steps[i] = true
	}
	for _, i := range j.Plan.UndoUncertain {
		add(i)
	}
	for _, i := range j.Plan.Graph.FunctionSteps() {
		add(uint32(i))
	}
	return s, found
}

// markReverted keeps a caught function from being compensated again. Marking its step would make a
// retry repeat the steps that have handled its failure.
func markReverted(t *txn.Tx, function record.TaskRef) {
	h := job.ReadJournal(t, function)
	h.Reverted = true
	t.Set(job.KeyJournal(function), h.Encode())
}

// keepsResult reports whether a step still has a result, or successful items, once its uncertain
// tasks are compensated. Any other step counts as compensated, because a retry that resumed it would
// use a key that its compensation has voided.
func keepsResult(t *txn.Tx, j *job.Job, i uint32) bool {
	if j.Steps[i].State == record.TaskSuccess {
		return true
	}
	g := t.GroupOf(j, j.Ref(i))
	return g != nil && g.Ok > 0
}

// reportUncompensated tells the ancestors of an ended job, and the list of problems, what it has
// left uncompensated.
func reportUncompensated(t *txn.Tx, j *job.Job, first bool) {
	uncertaineffect.JobSettled(t, j, workflow.AttachedAncestors(t, j), first)
	uncertaineffect.Index(t, j)
}
