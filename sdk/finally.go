package sdk

// Finally runs a task at the end of the job, whether the job succeeds, fails or is canceled. Use it
// for cleanup: releasing a lock, deleting temporary files. The task's result is discarded.
//
// As with a defer statement, the job must have got that far: the task does not run if in, or a step
// named by [After], has no result. After a failure it runs at the end of the job's compensation job,
// and has another [Key] there. If it fails in a job that has otherwise succeeded, the job fails.
//
// A retry of the job runs the task again at its end, but keeps the steps that have succeeded. If a
// retry needs what the task cleans up, also give the step that creates it a compensation
// ([WithUndo]), so that the retry creates it again.
//
// Finally needs cluster version 5.
func Finally[In, Out any](in Ref[In], task *Task[In, Out], opts ...StepOption) {
	addFinally(in.at, caller(1), task.def, opts)
}

func addFinally(in anchor, at string, task *taskDef, opts []StepOption) {
	if result := task.addTo(in, at, opts); result.err == nil {
		result.b.steps[len(result.b.steps)-1].Finally = true
	}
}
