package view

import "github.com/fanfold/fanfold/fsm/kernel"

// Queue returns a queue, or ErrNotFound.
func (v View) Queue(namespace, name string) (QueueView, error) {
	all, err := v.Queues()
	if err != nil {
		return QueueView{}, err
	}
	for _, q := range all {
		if q.Namespace == namespace && q.Name == name {
			return q, nil
		}
	}
	return QueueView{}, kernel.ErrNotFound
}

// plan builds a private plan of a job's graph for readers. It has the steps and their options, but
// not the numeric IDs of queues and kinds, and it is not shared with the state machine's goroutine.
func (v View) plan(j *kernel.Job) *kernel.Plan {
	g := v.StoredGraph(j.Graph)
	p := &kernel.Plan{Graph: g, Steps: make([]kernel.StepPlan, g.Len())}
	for i := range p.Steps {
		s := &g.Steps[i]
		o := s.Options.WithDefaults()
		p.Steps[i] = kernel.StepPlan{Step: s, Opts: o, Retry: o.Retry.WithDefaults(), Priority: o.Priority}
	}
	return p
}
