// Package uncertaineffect remembers the tasks that have a compensation and may have had an effect
// without succeeding, so that each is either compensated or listed as not compensated. A charge
// whose response was lost is such a task. Nothing is stored for a task without a compensation.
//
// # Terms
//
//   - A note is a small record that says that a task may have had an effect (note.go). It belongs
//     to one generation of the task's idempotency key, which changes when the step is compensated
//     or reset (job.Job.TimesUndone). The note stays until the task succeeds or is compensated
//     under that key.
//   - A note's Outcome is Failed if the attempts returned errors. It is Unknown if an attempt was
//     interrupted, as by a timeout or a lost worker, or if the task was stopped from outside after
//     it had run. Later errors do not change Unknown back to Failed.
//   - A rejection is a permanent error, such as "card declined", whose worker states that the
//     attempt had no effect. It says nothing about earlier attempts (rejection.go).
//   - A note is covered if the step's compensation includes its task. An Unknown note always is. A
//     Failed note is covered only if the step has the option UndoUncertain or is a durable
//     function. A covered task normally waits until its job is compensated. With UndoUncertain, a
//     noted task that the job continues without, such as a tolerated item of a map, is compensated
//     while the job runs, even if the job then succeeds (LeftBehind).
//   - An Unregistered or Missed note is for a function's step or call whose compensation came too
//     late, or not at all. It is never covered (late.go).
//   - The list of a job has its noted tasks whose step has ended and that are not being
//     compensated, followed by the tasks in its reports. Users see it as the job's uncompensated
//     tasks (list.go).
//   - A report has the first 10 listed tasks of one run of a job. A child job stores one in each
//     ancestor when it settles, which is when it has ended and no compensation of it is running. If
//     the child is retried, the report is replaced or deleted when the child settles again. A run
//     that continues as new leaves a report too, since its notes are deleted (report.go).
//   - The index has the failed and canceled jobs that list a task, so that the cluster's list of
//     problems can find them (index.go).
//   - Tasks that ended before meta.VersionUnknownOutcomes have no notes. An Inference estimates
//     their outcomes from the attempt history, for display only (inference.go and evidence.go). The
//     history cannot replace notes: it keeps only some attempts, omits those that asked to run
//     again later (snoozes), and is deleted when a retry gives a map new keys.
//
// # Example
//
// The step "charge" has the compensation "refund". Its first attempt reaches the bank, but the
// response is lost, and the handler returns an error. That is no rejection, so Note stores the
// outcome Failed. While the task waits for its retry, List leaves it out. One of three things
// follows:
//
//   - The next attempt succeeds. Succeeded deletes the note, and from then on the task's result
//     shows that there is something to refund.
//   - An operator cancels the job. Stopped raises the note to Unknown, so Due is true, and the
//     compensation job runs "refund". When that job has succeeded, Compensated deletes the note.
//   - The other attempts return errors too, and the job fails. The note is still Failed, so without
//     the flag UndoUncertain, which SDKs set unless they are told to keep the effect,
//     Due is false and no refund runs. List shows "charge" with its idempotency key,
//     and Index adds the job to the index. If the job is an attached child, JobSettled also stores
//     a report in each of its ancestors.
//
// If the first attempt had been rejected, there would be no note, no refund and nothing to list.
package uncertaineffect
