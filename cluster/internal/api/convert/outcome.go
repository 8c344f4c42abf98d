package convert

import (
	"strings"

	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// compensationSuffix ends the workflow name of every compensation job.
const compensationSuffix = ".undo"

// Outcomes finds the outcome that goes with the tasks of a compensation job. The zero value is
// ready for the grants of one message, which it expects to be grouped by job.
type Outcomes struct {
	job  fsm.JobID
	last *apiv1.JobResult
}

// Of returns Assignment.outcome for a grant. It is nil unless the workflow has the name of a
// compensation job, and has no state if the compensated job cannot be read.
func (o *Outcomes) Of(m *fsm.Machine, g *fsm.Grant) *apiv1.JobResult {
	if !strings.HasSuffix(g.Workflow, compensationSuffix) {
		return nil
	}
	if o.last == nil || o.job != g.Task.Job {
		v := m.View()
		defer v.Close()
		o.job, o.last = g.Task.Job, outcome(v, g.Task.Job)
	}
	return o.last
}

func outcome(v *fsm.View, id fsm.JobID) *apiv1.JobResult {
	j, err := v.Job(id)
	if err == nil && !j.UndoOf.IsZero() { // otherwise a user has given a workflow such a name
		id = j.UndoOf
		j, err = v.Job(id)
	}
	res := &apiv1.JobResult{Id: id.String()}
	if err != nil {
		return res
	}
	res.State, res.Error = j.State.String(), jobError(j)
	if res.Error != nil {
		res.Error.Stack = "" // it would be repeated for every item of a map
	}
	return res
}
