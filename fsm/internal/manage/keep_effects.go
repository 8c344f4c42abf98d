package manage

import (
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// keepEffects marks a job that is about to be canceled without compensation; see package
// compensation.
//
// Refusals: CONFLICT (the job is part of another, or a compensation has begun).
func keepEffects(t *txn.Tx, j *job.Job) *refusal.Refusal {
	if job.KeepsEffects(t, j.ID) { // the command is repeated
		return nil
	}
	if saga, compensates := record.JobIDOf(j.Opts.UndoOf); compensates {
		return refusal.New(refusal.CodeConflict,
			"job %s is the compensation of job %s, which has begun and cannot be taken back", j.ID, saga)
	}
	if attachedParent(t, j) != nil {
		return refusal.New(refusal.CodeConflict,
			"job %s is part of job %s, which would still be compensated: cancel that job without compensation",
			j.ID, TopLevel(t, j).ID)
	}
	left := maxSearchedJobs
	if begun := compensationBegun(t, j, &left); begun != nil {
		return refusal.New(refusal.CodeConflict,
			"the compensation of job %s has begun, so its effects cannot be kept: nothing was changed", begun.ID)
	}
	if !j.State.Ended() && j.Plan.Graph.Compensable() {
		t.Set(job.KeyKeepsEffects(j.ID), []byte{})
	}
	return nil
}

// maxSearchedJobs limits the descendants that compensationBegun examines.
const maxSearchedJobs = 2 * job.MaxRunningCalls

// compensationBegun returns j or a descendant that it waits for, if that is being compensated or has
// been. It does not search the children of a list, which can be too many.
func compensationBegun(t *txn.Tx, j *job.Job, left *int) *job.Job {
	if *left == 0 || !j.Plan.Graph.Compensable() {
		return nil
	}
	*left--
	t.SpendJob(j)
	if u := job.ReadCompensation(t, j.ID); u != nil && u.State != 0 {
		return j
	}
	for _, at := range awaitedChildren(t, j) {
		if child := workflow.Child(t, at); child != nil {
			if begun := compensationBegun(t, child, left); begun != nil {
				return begun
			}
		}
	}
	return nil
}

// awaitedChildren returns the links of the running calls of j, and of its steps that wait for one
// attached child.
func awaitedChildren(t *txn.Tx, j *job.Job) (links []record.TaskRef) {
	for i, sp := range j.Plan.Steps {
		at := j.Ref(uint32(i))
		switch {
		case j.Steps[i].State.Ended() || !sp.Step.Compensable():
		case sp.Step.Function():
			for _, n := range job.ReadJournal(t, at).Running {
				links = append(links, record.TaskRef{Job: j.ID, Step: at.Step, Shard: n})
			}
		case j.Steps[i].State == record.TaskWaiting && sp.Step.Kind != dag.StepJobs:
			links = append(links, at)
		}
	}
	return links
}
