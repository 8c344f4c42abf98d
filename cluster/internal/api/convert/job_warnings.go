package convert

import (
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// AddWarnings adds what an operator should check about a job to its status.
func AddWarnings(to *apiv1.JobStatus, v *fsm.View, id fsm.JobID) error {
	tasks, err := v.NotCompensated(id)
	if err != nil {
		return err
	}
	for _, task := range tasks {
		to.NotCompensated = append(to.NotCompensated, &apiv1.UncompensatedTask{
			Job:    task.Job.String(),
			Step:   task.Step,
			Key:    task.Key,
			Reason: task.Reason(),
			More:   task.More,
		})
	}
	warnings, err := v.Warnings(id)
	for _, warning := range warnings {
		to.Warnings = append(to.Warnings, ValidUTF8(warning))
	}
	return err
}
