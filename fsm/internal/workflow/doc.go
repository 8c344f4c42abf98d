// Package workflow interprets a job's graph: it decides which steps start, which are skipped, and
// when the job ends. It has no state of its own; its functions work on a *txn.Tx.
//
// Start begins a job, and Activate begins a step according to its kind:
//   - A task is enqueued for a worker.
//   - A map or fold gets a group, which creates its tasks as they are granted (map_fold.go). Such a
//     task is called a shard: an item of a map, or a node of a fold's tree.
//   - A step that waits for a signal or for child jobs is left to a feature (wait.go).
//   - A race takes the first values that arrive, and cancels the losers (race.go).
//
// FinishStep ends a step and activates its dependents, and FailStepOrDefer fails it. End moves the
// job to a terminal state, and Abort cancels its tasks first. A run is one pass through the graph;
// a job that continues as new has several. Job.Round increases with each new run and each retry.
//
// These functions call each other recursively, so any call may end the job, and loops over steps
// check for that. The depth-first order determines sequence numbers and the point at which the
// entry's budget is spent. Both are replicated, so changing the order needs a new cluster version.
// Work beyond the budget continues in the next entry (deferred.go).
//
// Invariants:
//   - In an unfinished job, Step.Waiting is the number of a step's dependencies that are not done,
//     and Job.Left is the number of steps that are not done.
//   - An unfinished job can always make progress, unless it is paused or a feature holds it back:
//     it has a queued or leased task, a waiting step, or a timer.
//   - All steps of an ended job have ended.
package workflow
