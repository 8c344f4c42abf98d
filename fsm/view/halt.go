package view

import (
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/kernel"
)

// pauseState returns a job's current pause and the steps before which it will pause, or nil if
// there are neither.
func (v View) pauseState(j *kernel.Job, g *dag.Graph) *HaltView {
	h := j.HaltOf(v.Disk)
	if h == nil {
		return nil
	}
	view := &HaltView{Reason: h.Reason, At: h.At}
	if h.SinceMS > 0 {
		view.SinceMS = v.State.Shown(h.SinceMS)
	}
	for _, i := range h.Before {
		view.Before = append(view.Before, g.Step(dag.StepID(i)).Name)
	}
	return view
}
