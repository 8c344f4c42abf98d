package statusview

import (
	"fmt"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/dag/wording"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// This file compares the capabilities that jobs need (task names and
// queues) with those of the connected workers. A job that no worker can run waits. That is correct
// if its workers have yet to start, but hard to diagnose if a name was misspelled, so this file
// explains what is missing.

// Need is what a step requires of a worker. It omits the task's types, because the cluster itself
// rejects a job or worker whose types conflict.
type Need struct{ Task, Queue string }

// NeedsOf lists the distinct needs of a graph, in the order of its steps.
func NeedsOf(graph *dag.Graph) []Need {
	var needs []Need
	seen := make(map[Need]bool)
	add := func(n Need) {
		if !seen[n] {
			seen[n] = true
			needs = append(needs, n)
		}
	}
	for id := range graph.Len() {
		step := graph.Step(dag.StepID(id))
		if len(step.Graph) > 0 { // a child workflow
			if inner, err := dag.Decode(step.Graph); err == nil {
				for _, n := range NeedsOf(inner) {
					add(n)
				}
			}
		}
		if step.Waits() { // needs no worker
			continue
		}
		queue := step.Options.WithDefaults().Queue
		add(Need{step.Task, queue})
		if step.Merge != "" {
			add(Need{step.Merge, queue})
		}
		if u := step.Undo; u != nil {
			add(Need{u.Task, u.Options.WithDefaults().Queue})
		}
	}
	return needs
}

// Missing explains why none of the workers can run the task, or returns "" if one can.
func (n Need) Missing(workers []*apiv1.Worker) string {
	note, _ := n.Explain(workers)
	return note
}

// Explain is like Missing, and also reports whether the note suggests another spelling of the task
// or queue.
func (n Need) Explain(workers []*apiv1.Worker) (note string, misspelled bool) {
	elsewhere := ""
	var offered, queues offeredNames
	for _, worker := range workers {
		if worker.GetAway() {
			continue
		}
		for _, q := range worker.GetQueues() {
			queues.add(q.GetQueue())
		}
		for _, kind := range worker.GetKinds() {
			offered.add(kind.GetName())
			switch {
			case kind.GetName() != n.Task:
			case !serves(worker, n.Queue):
				elsewhere = worker.GetName()
			default:
				return "", false
			}
		}
	}
	if elsewhere != "" {
		if meant := wording.Nearest(n.Queue, queues.all); meant != "" && !queues.seen[n.Queue] {
			return fmt.Sprintf("worker %s runs task %q, but no connected worker serves queue %q: did you mean %q?",
				elsewhere, n.Task, n.Queue, meant), true
		}
		return fmt.Sprintf("worker %s runs task %q, but does not serve queue %q: add the queue to a worker",
			elsewhere, n.Task, n.Queue), false
	}
	if meant := wording.Nearest(n.Task, offered.all); meant != "" {
		return fmt.Sprintf("no connected worker runs task %q: did you mean %q? The job waits until a worker runs it",
			n.Task, meant), true
	}
	return fmt.Sprintf("no connected worker runs task %q: the job waits until one does (see `fanfold worker list`)",
		n.Task), false
}

// maxOfferedNames limits the candidates for a spelling suggestion.
const maxOfferedNames = 1000

// offeredNames is a set of names in insertion order.
type offeredNames struct {
	all  []string
	seen map[string]bool
}

func (n *offeredNames) add(name string) {
	if n.seen[name] || len(n.all) == maxOfferedNames {
		return
	}
	if n.seen == nil {
		n.seen = map[string]bool{}
	}
	n.seen[name] = true
	n.all = append(n.all, name)
}

func serves(worker *apiv1.Worker, queue string) bool {
	for _, q := range worker.GetQueues() {
		if q.GetQueue() == queue {
			return true
		}
	}
	return false
}
