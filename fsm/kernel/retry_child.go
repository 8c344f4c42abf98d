package kernel

import (
	"bytes"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/record"
)

// ParentOf returns the job that submitted a child job, or nil if there is none any more. Job ids
// can be reused after a purge; a job that is younger than the child is not its parent.
func (t *Tx) ParentOf(child *Job) *Job {
	return ifParent(t.Lookup(child.Opts.Parent), child)
}

// ifParent returns p, which has the id of the child's parent, if it is that parent.
func ifParent(p, child *Job) *Job {
	if i := child.Opts.ParentStep; p == nil || p.CreatedMS > child.CreatedMS || int(i) >= len(p.Steps) || !p.Plan.Steps[i].Step.Child() {
		return nil
	}
	return p
}

// attachedParent is ParentOf for a child job that is not detached.
func (t *Tx) attachedParent(child *Job) *Job { return ifAttached(t.ParentOf(child), child) }

func ifAttached(p, child *Job) *Job {
	if p != nil && !p.Plan.Steps[child.Opts.ParentStep].Opts.Detached {
		return p
	}
	return nil
}

// mayRetryAlone rejects the direct retry of a child job whose effects would no longer be part of
// its parent: they would build on compensated steps, or nothing would ever compensate them.
func mayRetryAlone(t ancestry, j *Job) *Refusal {
	for child, p := j, t.attachedParent(j); p != nil; child, p = p, t.attachedParent(p) {
		i := child.Opts.ParentStep
		name := p.Plan.Steps[i].Step.Name
		link := t.Get(record.KeyChild(record.TaskRef{Job: p.ID, Step: i, Shard: child.Opts.ParentItem}))
		if len(link) > len(child.ID) && bytes.HasPrefix(link, child.ID[:]) {
			return Refuse(CodeConflict, "job %s is part of step %s of job %s, which has tolerated its failure: submit a new job instead", j.ID, name, p.ID)
		}
		if !bytes.Equal(link, child.ID[:]) {
			if p.Plan.Graph.Again != nil {
				return Refuse(CodeConflict, "job %s is no longer part of job %s, which has continued as new or restarted step %s with a new child job", j.ID, p.ID, name)
			}
			return Refuse(CodeConflict, "job %s is no longer part of job %s: a retry has restarted step %s with a new child job", j.ID, p.ID, name)
		}
		if (p.needless(i) || p.spared(i)) && (!p.State.Ended() || p.State == record.JobSuccess) {
			return Refuse(CodeConflict, "job %s is part of step %s of job %s, which lost a race: its result is no longer needed", j.ID, name, p.ID)
		}
		if !p.State.Ended() || !p.Plan.Graph.Compensable() && !p.Plan.Graph.Races() {
			continue
		}
		if u := UndoingOf(t, p.ID); u != nil && (u.State == UndoRuns || u.State == UndoStuck) {
			return Refuse(CodeConflict, "job %s is part of job %s, whose compensation has not finished: retry job %[2]s when it has", j.ID, p.ID)
		}
		switch p.Plan.Graph.Rerun(t.history(p))[i] {
		case dag.RerunReset:
			return Refuse(CodeConflict, "job %s is part of job %s, which has compensated the steps before it: retry job %[2]s instead", j.ID, p.ID)
		case dag.RerunOmit:
			return Refuse(CodeConflict, "job %s is part of step %s of job %s, which went on without it: its result is no longer needed", j.ID, name, p.ID)
		}
	}
	return nil
}
