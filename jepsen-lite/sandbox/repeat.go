package sandbox

import (
	"bytes"
	"math/rand/v2"
	"sync"

	"github.com/fanfold/fanfold/cluster"
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm"
)

// RepeatFlag is the flag of the node command that calls [RepeatTasks].
const RepeatFlag = "repeat-tasks"

// repeatOneIn is the share of results that are dropped after the first of each kind.
const repeatOneIn = 20

// RepeatTasks makes a node drop some results, so that their handlers run twice. Killing workers
// alone rarely does that to a short task. It spares the tasks that a lost worker would not repeat
// either.
func RepeatTasks(c *cluster.Config) {
	var graphs, seen sync.Map
	c.DropLease = func(m *fsm.Machine, task fsm.TaskRef, name string) bool {
		v := m.View()
		defer v.Close()
		var encoded bytes.Buffer
		if v.JobGraph(&encoded, task.Job) != nil {
			return false
		}
		decode, _ := graphs.LoadOrStore(encoded.String(), sync.OnceValues(func() (*dag.Graph, error) { return dag.Decode(encoded.Bytes()) }))
		graph, err := decode.(func() (*dag.Graph, error))()
		if err != nil || int(task.Step) >= graph.Len() {
			return false
		}
		step := &graph.Steps[task.Step]
		if step.Options.AtMostOnce || step.Options.Retry.CrashLimit == 1 {
			return false
		}
		_, again := seen.LoadOrStore([2]string{step.Task, name}, nil)
		return !again || rand.IntN(repeatOneIn) == 0
	}
}
