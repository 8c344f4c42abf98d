package payload

import (
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/dag/portable"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// ConditionHolds evaluates a condition of a step. If FreezeDecisions has stored the value that the
// condition tests, it uses that value instead of the current one.
func ConditionHolds(t *txn.Tx, j *job.Job, c *dag.Condition) (bool, error) {
	t.FlushGroups(j)
	t.Spend(txn.KeyCost)
	if j.InputChanged {
		if value := j.FrozenValue(t, job.DecisionKey(c)); value != nil {
			c = job.WithValue(c, value)
		}
	}
	return Evaluate(t, j, c)
}

// Evaluate evaluates a condition on the job's current values. A field that is missing from a task's
// result is an error, although worker.CompleteTask lets few such results pass. Before
// VersionTestedFields it counts as zero, with a warning.
func Evaluate(t *txn.Tx, j *job.Job, c *dag.Condition) (bool, error) {
	holds, missing, err := c.Evaluate(t.SourceFor(j, t))
	if missing == "" {
		return holds, err
	}
	if err == nil && t.Since(meta.VersionTestedFields) {
		return false, portable.Errorf("the result lacks the field %.80q, which its Go type always writes", missing)
	}
	step := dag.NoStep // of several branches, the one that ran
	c.Of.Sources(nil, func(source *dag.Expr, _ []string) {
		if step == dag.NoStep && source.Op == dag.OpStep && j.Steps[source.StepID()].State == record.TaskSuccess {
			step = source.StepID()
		}
	})
	if step != dag.NoStep {
		t.Env.Hooks.FieldMissing(t, j, uint32(step), missing)
	}
	return holds, err
}

// FreezeDecisions stores the values that the job's conditions have tested so far. It is called
// before the job's input changes, so that the remaining steps of a branch decide as the earlier
// ones did.
func FreezeDecisions(t *txn.Tx, j *job.Job) {
	if !j.Plan.Graph.Chooses() {
		return
	}
	for _, d := range j.Decisions(t, j.Plan.Graph, t.History(j)) {
		if d.Value != nil {
			t.Spend(txn.KeyCost)
			t.Set(job.KeyFrozen(j.ID, job.DecisionKey(&dag.Condition{Of: *d.Of})), d.Value)
		}
	}
}

// ThawDecisions deletes the frozen values of the conditions that a retry evaluates again.
func ThawDecisions(t *txn.Tx, j *job.Job, history []dag.StepHistory, actions []dag.RerunAction) {
	if !j.InputChanged {
		return
	}
	for _, d := range j.Decisions(t, j.Plan.Graph, history) {
		if d.Value != nil && d.Reopened(actions) {
			t.Del(job.KeyFrozen(j.ID, job.DecisionKey(&dag.Condition{Of: *d.Of})))
		}
	}
}
