package signals

import (
	"bytes"
	"fmt"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// maxHintJobs limits how many descendants childHint examines.
const maxHintJobs = 32

// childHint returns a hint to append to a rejection, if the signal was probably meant for one of
// the job's running descendants. Otherwise it returns "".
func (t Tx) childHint(j *kernel.Job, name string) string {
	if !t.Since(kernel.VersionSignalBuffers) {
		return ""
	}
	family := []*kernel.Job{j}
	for n := 0; n < len(family); n++ {
		parent := family[n]
		for i := range parent.Steps {
			step := parent.Plan.Steps[i].Step
			if parent.Steps[i].State != record.TaskWaiting || !step.Child() {
				continue
			}
			if step.Kind == dag.StepJobs {
				if g, err := t.Graph(kernel.GraphHashOf(step.Graph), step.Graph); err == nil && hasWait(g, name) {
					return fmt.Sprintf("; the child jobs of step %s wait for it: `fanfold job list --part-of %s` lists them", step.Name, parent.ID)
				}
				continue
			}
			child := t.childOf(parent, uint32(i))
			if child == nil {
				continue
			}
			if hasWait(child.Plan.Graph, name) {
				return fmt.Sprintf("; its child job %s (step %s) waits for it: send the signal to that id", child.ID, step.Name)
			}
			if family = append(family, child); len(family) > maxHintJobs {
				return ""
			}
		}
	}
	return ""
}

// childOf returns the running child job of a step, or nil.
func (t Tx) childOf(parent *kernel.Job, i uint32) *kernel.Job {
	t.Spend(kernel.KeyCost)
	b := t.Get(record.KeyChild(parent.Ref(i)))
	if b == nil {
		return nil
	}
	child := t.Job(record.JobID(b))
	if child == nil || child.State.Ended() || !bytes.Equal(child.Opts.Parent, parent.ID[:]) {
		return nil
	}
	return child
}

// hasWait reports whether a graph has a step that waits for the named signal.
func hasWait(g *dag.Graph, name string) bool {
	for i := range g.Steps {
		if g.Steps[i].Kind == dag.StepSignal && g.Steps[i].Task == name {
			return true
		}
	}
	return false
}
