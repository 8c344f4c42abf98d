// Package offers compares what jobs ask of workers with what those that are connected offer. A job that nobody takes waits, which is right
// when the workers are yet to come, and a riddle when a name was misspelt.
package offers

import (
	"fmt"

	"github.com/fanfold/fanfold/cluster/plainjson"
	"github.com/fanfold/fanfold/dag"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// Need is what a step asks of a worker. Types are the cluster's business: it refuses a job or a worker
// that disagrees with the others about a task's.
type Need struct{ Task, Queue string }

// Of lists what a graph asks of workers, without repeats, in the order of its steps.
func Of(graph *dag.Graph) []Need {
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
		if len(step.Graph) > 0 { // a job of its own
			if inner, err := dag.Decode(step.Graph); err == nil {
				for _, n := range Of(inner) {
					add(n)
				}
			}
		}
		if step.Waits() { // no worker does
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

// Missing says why none of the workers can run the task; "" when one can.
func (n Need) Missing(workers []*apiv1.Worker) string {
	elsewhere := ""
	var offered, queues names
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
				return ""
			}
		}
	}
	if elsewhere != "" {
		if meant := plainjson.Nearest(n.Queue, queues.all); meant != "" && !queues.seen[n.Queue] {
			return fmt.Sprintf("worker %s runs task %q, but no connected worker serves queue %q: did you mean %q?", elsewhere, n.Task, n.Queue, meant)
		}
		return fmt.Sprintf("worker %s runs task %q, but does not serve queue %q: add the queue to a worker", elsewhere, n.Task, n.Queue)
	}
	if meant := plainjson.Nearest(n.Task, offered.all); meant != "" {
		return fmt.Sprintf("no connected worker runs task %q: did you mean %q? The job waits until a worker runs it", n.Task, meant)
	}
	return fmt.Sprintf("no connected worker runs task %q: the job waits until one does (see `fanfold worker list`)", n.Task)
}

// namesMax bounds the names among which the nearest is looked for.
const namesMax = 1000

// names are different ones, in the order of their first.
type names struct {
	all  []string
	seen map[string]bool
}

func (n *names) add(name string) {
	if n.seen[name] || len(n.all) == namesMax {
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
