package data

import "github.com/fanfold/fanfold/sdk"

// withFormerTasks keeps tasks registered that only the graphs of earlier releases name. Jobs and
// schedules store their graphs, and would otherwise wait forever for a worker.
func withFormerTasks(tasks ...sdk.Registrable) sdk.WorkflowOption {
	return sdkInternals.FormerTasks(tasks)
}
