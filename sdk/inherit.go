package sdk

import (
	"slices"

	"github.com/fanfold/fanfold/dag"
)

// Queue inheritance is written into the graph. A rule in the cluster would also move the tasks of
// jobs that are already running, possibly to a queue whose workers do not have them.

// inheritQueue gives the workflow's queue to the compensation tasks, child workflows and plans
// that name none.
func (b *builder) inheritQueue() {
	queue := b.defaults.options.Queue
	if queue == "" {
		return
	}
	for i := range b.steps {
		if err := b.steps[i].InheritQueue(queue); err != nil {
			b.failAll(b.where[i], []error{err})
		}
	}
}

// moveQueue applies a Queue option that overrides a whole workflow to one of its steps. used lists
// the queues of that workflow's steps. A compensation task or child workflow moves with the step
// unless it has a separate queue, which may have dedicated workers.
func moveQueue(s *dag.Step, queue string, used []string) error {
	if s.Waits() { // its queue is the one that its children inherited
		return s.InheritQueue(queue, s.Options.Queue)
	}
	return s.InheritQueue(queue, used...)
}

// queuesOf lists the queues that the steps of a graph name.
func queuesOf(g *dag.Graph) []string {
	queues := make([]string, len(g.Steps))
	for i := range g.Steps {
		queues[i] = g.Steps[i].Options.Queue
	}
	slices.Sort(queues)
	return slices.Compact(queues)
}
