package appchaos

import (
	"github.com/fanfold/fanfold/cluster"
	"github.com/fanfold/fanfold/jepsen-lite/internal/stepfault"
)

// RepeatFlag is the flag of the node command that calls [RepeatTasks].
const RepeatFlag = "repeat-tasks"

// RepeatTasks makes a node drop some results, so that their handlers run twice. It injects none of
// the other aimed faults, which need a directory that the run controls.
func RepeatTasks(c *cluster.Config) { c.DropLease = stepfault.NewInjector("").DropLease }
