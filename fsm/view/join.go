// Package view answers read-only queries about jobs, tasks, attempts, workers, queues and limits.
//
// All queries are methods of View, which wraps a snapshot of the store. View.Job and View.Jobs
// return a JobView, View.Explain says why a task is not done, and View.Fork and View.RetryPlan work
// out what a fork or a retry would run.
//
// Nothing here changes the replicated state. Times are stored as elapsed time, and are converted to
// wall time in Unix milliseconds before they are returned.
package view

import "github.com/fanfold/fanfold/fsm/kernel"

// View adds this package's queries to a kernel view.
type View struct{ *kernel.View }

// Of returns v as this package's View.
func Of(v *kernel.View) View { return View{v} }
