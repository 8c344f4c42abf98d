// Package kernel is the life cycle of jobs: it applies the log and gives tasks to workers. Storage
// is below it, in fsm/internal/store, and features are above it (features.go, access.go).
//
// Start with Machine.Apply (apply.go) and Tx (tx.go). SubmitJob, or the completion of a dependency,
// makes a task PENDING and puts it into its lane. Dispatch leases it to a free slot: STARTED.
// CompleteTask stores its result and releases its dependents. FailTask, a lost session or the end of
// a backoff returns it to its lane.
//
//	submit_job.go complete_task.go ...   one file for each command
//	progress.go expand.go race.go        how steps, maps and races advance
//	dispatch.go dispatch_*.go            lanes, fairness, limits, sessions and matching
//	runnable.go grant.go                 where the life cycle calls dispatch, and is called by it
//	commit.go storage.go rollback.go     the use of the store, and recovery from a panic
//	version.go                           all version gates
//	invariants.go                        what must hold after every entry
package kernel
