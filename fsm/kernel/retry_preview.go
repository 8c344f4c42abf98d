package kernel

import (
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/record"
)

// ancestry reads the ancestors of a job, so that a retry and its dry run share one rule.
type ancestry interface {
	reader
	attachedParent(child *Job) *Job
	history(j *Job) []dag.StepHistory
}

// MayRetryAlone returns the refusal that RetryJob would give a child job that only its parent may
// retry. It reads stored state only.
func (m *Machine) MayRetryAlone(d reader, j *Job) *Refusal {
	return mayRetryAlone(storedAncestry{d, m}, j)
}

// storedAncestry is the ancestry outside an entry. It must not touch Apply's caches, so its jobs
// have plans of their own, without queues and task kinds.
type storedAncestry struct {
	reader
	m *Machine
}

func (s storedAncestry) attachedParent(child *Job) *Job {
	id, ok := record.JobIDOf(child.Opts.Parent)
	if !ok {
		return nil
	}
	p := ReadJob(s, id)
	if p == nil {
		return nil
	}
	g := s.m.Graphs.Get(s, p.Graph)
	p.Plan = &Plan{Graph: g, Steps: make([]StepPlan, g.Len())}
	for i := range g.Steps {
		p.Plan.Steps[i] = StepPlan{Step: &g.Steps[i], Opts: g.Steps[i].Options}
	}
	return ifAttached(ifParent(p, child), child)
}

func (s storedAncestry) history(j *Job) []dag.StepHistory { return j.History(s, j.Plan.Graph) }
