package manage

import (
	"bytes"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
	"github.com/fanfold/fanfold/fsm/record"
)

// MayRetryChild rejects the direct retry of a child job whose effects would no longer be part of
// its parent: they would build on compensated steps, or nothing would ever compensate them.
func MayRetryChild(t ancestry, j *job.Job) *refusal.Refusal {
	for child, p := j, t.AttachedParent(j); p != nil; child, p = p, t.AttachedParent(p) {
		i := child.Opts.ParentStep
		name := p.Plan.Steps[i].Step.Name
		link := t.Get(record.KeyChild(record.TaskRef{Job: p.ID, Step: i, Shard: child.Opts.ParentItem}))
		if len(link) > len(child.ID) && bytes.HasPrefix(link, child.ID[:]) {
			return refusal.New(refusal.CodeConflict,
				"job %s is part of step %s of job %s, which has tolerated its failure: submit a new job instead", j.ID, name, p.ID)
		}
		if !bytes.Equal(link, child.ID[:]) {
			if p.Plan.Graph.Again != nil {
				return refusal.New(refusal.CodeConflict,
					"job %s is no longer part of job %s, which has continued as new or restarted step %s with a new child job", j.ID, p.ID, name)
			}
			return refusal.New(refusal.CodeConflict,
				"job %s is no longer part of job %s: a retry has restarted step %s with a new child job", j.ID, p.ID, name)
		}
		if (p.LostRace(i) || p.FailureTolerated(i)) && (!p.State.Ended() || p.State == record.JobSuccess) {
			return refusal.New(refusal.CodeConflict,
				"job %s is part of step %s of job %s, which lost a race: its result is no longer needed", j.ID, name, p.ID)
		}
		if !p.State.Ended() || !p.Plan.Graph.Compensable() && !p.Plan.Graph.Races() {
			continue
		}
		if u := job.ReadCompensation(t, p.ID); u != nil && (u.State == job.CompensationRunning || u.State == job.CompensationStuck) {
			return refusal.New(refusal.CodeConflict, "job %s is part of job %s, whose compensation has not finished: retry job %[2]s when it has", j.ID, p.ID)
		}
		switch p.Plan.Graph.Rerun(t.History(p))[i] {
		case dag.RerunReset:
			return refusal.New(refusal.CodeConflict,
				"job %s is part of job %s, which has compensated the steps before it: retry job %[2]s instead", j.ID, p.ID)
		case dag.RerunOmit:
			return refusal.New(refusal.CodeConflict,
				"job %s is part of step %s of job %s, which went on without it: its result is no longer needed", j.ID, name, p.ID)
		}
	}
	return nil
}

// ancestry reads the ancestors of a job. It lets RetryJob and its dry run, which reads committed
// state, share MayRetryChild.
type ancestry interface {
	job.Reader
	AttachedParent(child *job.Job) *job.Job
	History(j *job.Job) []dag.StepHistory
}

// StoredAncestry implements ancestry on committed state, for readers outside Apply. It must not
// touch Apply's caches, so it builds a partial plan for each job, without queues and task kinds.
type StoredAncestry struct {
	job.Reader
	Graphs *txn.GraphCache
}

func (s StoredAncestry) AttachedParent(child *job.Job) *job.Job {
	id, ok := record.JobIDOf(child.Opts.Parent)
	if !ok {
		return nil
	}
	p := job.ReadJob(s, id)
	if p == nil {
		return nil
	}
	g := s.Graphs.Get(s, p.Graph)
	p.Plan = &job.Plan{Graph: g, Steps: make([]job.StepPlan, g.Len())}
	for i := range g.Steps {
		p.Plan.Steps[i] = job.StepPlan{Step: &g.Steps[i], Opts: g.Steps[i].Options}
	}
	return workflow.UnlessDetached(workflow.VerifyParent(p, child), child)
}

func (s StoredAncestry) History(j *job.Job) []dag.StepHistory { return j.History(s, j.Plan.Graph) }

// liveAncestry implements ancestry within a transaction.
type liveAncestry struct{ *txn.Tx }

func (a liveAncestry) AttachedParent(child *job.Job) *job.Job {
	return workflow.AttachedParent(a.Tx, child)
}
