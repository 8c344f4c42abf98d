package view

import (
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/uncertaineffect"
)

// NotCompensated lists the tasks of a job and its attached descendants that have a compensation and
// may have had an effect, but were not compensated. It returns ErrNotFound for an unknown job.
func (v View) NotCompensated(id record.JobID) (tasks []uncertaineffect.Task, err error) {
	defer record.Catch(&err)
	j := job.ReadJob(v.Disk, id)
	if j == nil {
		return nil, job.ErrNotFound
	}
	return v.uncompensated(j), nil
}

func (v View) uncompensated(j *job.Job) []uncertaineffect.Task {
	g := v.StoredGraph(j.Graph)
	if !g.Compensable() {
		return nil
	}
	return append(uncertaineffect.List(v.Disk, j, g), v.inference().OfFamily(j)...)
}

func (v View) inference() *uncertaineffect.Inference {
	return uncertaineffect.NewInference(v.Disk, v.StoredGraph, v.State.Version)
}
