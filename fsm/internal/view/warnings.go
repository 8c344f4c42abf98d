package view

import (
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// Warnings returns what an operator should check about a job, for display, or ErrNotFound.
func (v View) Warnings(id record.JobID) (warnings []string, err error) {
	defer record.Catch(&err)
	j := job.ReadJob(v.Disk, id)
	if j == nil {
		return nil, job.ErrNotFound
	}
	g := v.StoredGraph(j.Graph)
	warnings = append(warnings, v.answerWarnings(j, g)...)
	if g.Listens() {
		warnings = append(warnings, v.setAsideWarnings(id)...)
	}
	if g.Compensable() {
		warnings = append(warnings, v.stuckWarnings(j, g)...)
		warnings = append(warnings, v.keptEffectWarnings(id)...)
		warnings = append(warnings, v.rejectionWarnings(id)...)
		warnings = append(warnings, v.caughtChildWarnings(j)...)
		warnings = append(warnings, v.stuckCallWarnings(j, g)...)
	}
	if warning := v.keyWarning(j); warning != "" && !j.State.Ended() { // a bulk retry has nobody else to tell
		warnings = append(warnings, warning)
	}
	return warnings, nil
}
