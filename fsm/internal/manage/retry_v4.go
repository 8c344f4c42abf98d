package manage

import (
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// This file implements retries below VersionRerun. It wrongly keeps some results, but must not be
// fixed: old log entries must have the same effect in every later binary.

// retryV4 restarts the steps of a job that RetryJob has made RUNNING.
func retryV4(t *txn.Tx, j *job.Job) {
	j.NotBefore, j.ByWall = 0, false
	j.Left = 0
	t.SpendSteps(j)
	cleared := make(map[uint32]bool)
	for i := range j.Steps {
		resetStepV4(t, j, uint32(i), cleared)
	}
	if key := record.KeyAttempt(j.FailedAt, job.StepErrorNumber); j.Failed && t.Get(key) != nil {
		t.Del(key)
		j.FailedAt = record.TaskRef{} // the step failed, not one of its items: dead items stay dead
	}
}

// resetStepV4 returns a step that did not succeed to BLOCKED. It also deletes the results of a step
// that was compensated, and of a fold over such a step.
func resetStepV4(t *txn.Tx, j *job.Job, i uint32, cleared map[uint32]bool) {
	s, step := &j.Steps[i], j.Plan.Steps[i].Step
	s.Waiting = 0
	for _, d := range j.Plan.Graph.Dependencies(dag.StepID(i)) {
		if j.Steps[d].State != record.TaskSuccess {
			s.Waiting++
		}
	}
	j.Touch(i)
	if s.State == record.TaskSuccess {
		return
	}
	j.Left++
	// The step's input may change, so drop its cached list: replicas with and without a cache must
	// agree.
	t.Env.Lists.Delete(j.Ref(i))
	foldsStep := step.Kind == dag.StepFold && step.Input.Op == dag.OpStep
	if s.State == record.TaskUndone || (foldsStep && cleared[uint32(step.Input.StepID())]) {
		cleared[i] = true
		clearStep(t, j, i)
	}
	s.SetState(j.Ref(i), record.TaskBlocked)
	s.Attempts, s.Crashes, s.Seq, s.Due, s.FirstLeaseMS = 0, 0, 0, 0, 0
}
