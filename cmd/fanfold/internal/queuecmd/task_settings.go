package queuecmd

import (
	"cmp"

	"github.com/fanfold/fanfold/dag"
)

// keepTaskSettings gives the graph of --task the settings of the single task that it replaces, such as
// its queue and at-most-once. A queue in the new graph wins.
func keepTaskSettings(graph *dag.Graph, replaced []byte) (*dag.Graph, error) {
	old, err := dag.Decode(replaced)
	if err != nil || len(old.Steps) != 1 || old.Steps[0].Kind != dag.StepTask {
		return graph, nil // there is no such task
	}
	options := old.Steps[0].Options
	options.Queue = cmp.Or(graph.Steps[0].Options.Queue, options.Queue)
	graph.Steps[0].Options = options
	return dag.Decode(dag.Encode(graph))
}
