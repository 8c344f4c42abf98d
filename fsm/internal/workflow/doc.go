// Package workflow interprets a job's graph: it decides which steps start, which are skipped, and
// when the job ends. It has no state of its own. Its functions work on a *txn.Tx while a Raft log
// entry is applied, and change the records that package job defines.
//
// # Terms
//
//   - A step is done when it no longer blocks its dependents: it has succeeded or was skipped, or
//     it has lost a race and was compensated (job.IsDone). To finish a step is to make it done. A
//     step has ended when it is in any final state, which includes DEAD, the state of a step that
//     has failed.
//   - A step is ready when its dependencies are done. It is then skipped if a condition is false or
//     it needs the result of a skipped step, delayed if it has a delay, and otherwise activated. A
//     step that only runs after a skipped step, and does not use its result, is not skipped.
//   - To activate a step is to begin its work. A task is enqueued for a worker. A step that waits
//     for a signal or for child jobs becomes WAITING, and is left to a feature (wait.go). A feature
//     is a package such as fsm/internal/signals or fsm/internal/children, which this package reaches only through
//     txn's hooks.
//   - A map or fold is activated as a group, which stands for all of its tasks and creates them one
//     by one (map_fold.go). Such a task is a shard: an item of a map, or a node of a fold's tree. A
//     fold whose only dependency is a map is normally a streaming fold. It starts with the map, and
//     each node becomes a task as soon as its own inputs are there, in any order.
//   - A race takes the first values that arrive from its branches, and can be ready before they are
//     all done. The steps that it no longer needs are its losers, and are canceled unless the race
//     has the option LetRun (race.go).
//   - The compensation of a job is another job, which undoes its effects after it has failed or was
//     canceled. Package compensation creates it, and compensation.go says what it has to include.
//   - A finally step starts after all other steps are done. If the job fails or is canceled before
//     that, the job's compensation runs the step, provided that its inputs exist.
//   - A run is one pass through the graph; a job that continues as new has several. A round is a
//     run or a retry of the job, and Job.Round counts them.
//   - The budget is the amount of work that one entry may do. Work beyond it is deferred: a timer
//     continues it in the next entry (deferred.go).
//   - A place lets a step overtake newer jobs in a queue that serves started jobs first. A finished
//     step passes its place on to its dependents, and each such passing is a hop. A place expires
//     after lease.MaxHops, so that a long job cannot stay ahead forever (place.go).
//
// # Example
//
// A job has three steps: "list" returns 40 file names, the map "count" counts the words in each
// file, and the fold "sum" adds up the counts, 16 at a time.
//
//  1. Start finds that only "list" is ready, and Activate enqueues its task.
//  2. A worker reports the result, and StepDone finishes the step. FinishStep lowers Step.Waiting
//     of "count" to 0, and activates it.
//  3. activateMap counts the 40 names and enqueues one group. "sum" is a streaming fold, so it is
//     activated too, although it has no task yet.
//  4. Each time that the dispatcher has a slot for the group, NextShard creates the next item.
//  5. ShardDone reports each successful item to the fold. When items 0 to 15 have all finished,
//     makeNode enqueues the node that adds them, even if other items are still running.
//  6. After the last item, FinishGroupIfDone finishes "count". The fold has three nodes over the
//     items, and a root over those three. When the root has succeeded, "sum" is done too, Job.Left
//     is 0, and End moves the job to SUCCESS and schedules its purge.
//
// If an item uses up its attempts and the map tolerates no failure, FailStepOrDefer fails "count".
// Abort then ends the job as FAILURE. Steps that had started, like the fold, become CANCELED, and
// steps that were still BLOCKED become SKIPPED. The lease of a running task is revoked, but keeps
// its slot until the worker reports. The results stay, so after a retry of the job, resumeGroup
// runs only the items that have none.
//
// If the entry's budget is already spent, "count" still becomes DEAD at once, but Abort is
// deferred. Until the next entry, the job is then RUNNING with Job.Failed set.
//
// # Rules for changes
//
// These functions call each other recursively, so any call may end the job, and loops over steps
// check for that. The depth-first order determines sequence numbers and the point at which the
// entry's budget is spent. Both are replicated, so changing the order needs a new cluster version.
//
// Invariants:
//   - In an unfinished job, Step.Waiting is the number of a step's dependencies that are not done,
//     and Job.Left is the number of steps that are not done.
//   - An unfinished job can always make progress, unless it is paused or a feature holds it back:
//     it has a queued or leased task, a waiting step, or a timer.
//   - All steps of an ended job have ended.
package workflow
