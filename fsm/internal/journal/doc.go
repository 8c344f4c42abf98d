// Package journal is the cluster's side of durable functions. A durable function is a task whose
// worker records what the function has done, so that any worker can replay it up to where it
// stopped. sdk/internal/replay is the worker's side, and package job defines the records.
//
// # Terms
//
//   - A function is one step of its job's graph, and is dispatched like any task. Its journal is a
//     header (job.Journal) and entries (job.Entry), numbered from 1. An entry here is a journal
//     entry; a Raft log entry is called a log entry, and "the entry's budget" is that of a log
//     entry.
//   - The header's ID is 0 until the function has a journal. It changes when entries are removed or
//     reopened, and a worker that has the function in memory must then replay it.
//   - A write is the command WriteJournal, with which a worker appends entries (write.go). An entry
//     is finished when it has its outcome.
//   - A step of a function is code that the worker has run, and is not a step of the graph. It is
//     finished when it is appended. A begun step has run without being recorded, and so may have
//     had its effect (begun.go).
//   - Attempts are counted for each step. A failure that will be retried leaves no entry. The last
//     failure does not kill the task: it is appended as the step's outcome, and the function runs
//     again to handle the error (failure.go).
//   - A call starts a child job, and finishes when that job has ended and is not being compensated
//     (calls.go). A call is queued while a quota does not allow its job. A failed call is handled
//     once the function has seen the error and recorded another entry, or if the function has
//     canceled it. A call that was canceled after it had succeeded runs again while it is
//     compensated (canceled_calls.go).
//   - A call whose own compensation is stuck keeps running until that is repaired (stuck_calls.go).
//   - A commit makes entries final: they are never compensated, and a retry keeps them (commit.go).
//   - A timer or a wait for a signal finishes only while the function waits for it and its job is
//     not paused (wait.go). A question finishes when it is answered, expires, or is closed or
//     withdrawn (question.go).
//   - A First (job.EntryFirst) waits for one of several cases. The winner is the case that happened
//     first, however late that is noticed; a timer counts from its due time. A signal that loses
//     stays in the job's inbox.
//   - A message is a step that sends a signal or a request to another job, or starts a detached
//     job.
//   - To suspend a function is to end its lease and make its task WAITING until the awaited entries
//     have finished. The write that appends the entries also suspends, so no outcome can arrive
//     between the decision to wait and the wait.
//   - A function is held when a worker's code does not fit its journal. It does not fail, but waits
//     for other code. Each dispatch that tests a worker's code is an offer (offers.go). A strict
//     function is one whose worker asks for a hold in that case.
//   - A cut removes the entries after a given one. A retry of the job cuts what was compensated,
//     and a failed step or wait at the end (reset.go). If the retry repeats an earlier step of the
//     graph, it cuts everything. A rewind cuts at an entry that an operator names (rewind.go). A
//     receipt is the copy of a message that a rewind has cut, and keeps it from being sent twice
//     (receipts.go).
//   - A repair is a retry with a corrected input. It keeps the entries that have succeeded, and turns
//     the failed ones into gaps, which the function records again (repair.go).
//   - Continue-as-new ends a run of the function, and replaces the whole journal by one entry with
//     the next input. If the job's graph continues as new instead, the journal is deleted.
//
// # Example
//
// A function runs the step "charge", calls the workflow "ship", and then sleeps for an hour.
//
//  1. The worker runs "charge" and sends its result. Write appends entry 1, which is finished. The
//     worker keeps its lease, and the task's count of attempts starts again for the next step.
//  2. The next write has the call, and asks to wait for it. Write appends entry 2, startCall
//     creates the child job, and suspend makes the task WAITING. The worker's slot is free.
//  3. The child job succeeds. JobSettled copies its result into entry 2. advance finds that all
//     awaited entries have finished, and enqueues the task.
//  4. Any worker may get the task. It takes the two results from the journal, and runs neither
//     again. Its write appends a timer as entry 3, and suspends the function. advance sets the
//     task's timer.
//  5. An hour later, FireDue finishes entry 3 and enqueues the task. The function returns, and its
//     worker reports the result like that of any task.
//
// Suppose instead that "ship" fails, that the function returns this error, and that an operator
// retries the job. Rerun keeps entry 1, so nothing is charged again. The function has not handled
// the failure, so entry 2 becomes a running call again, and the journal gets a new ID. A worker
// replays the function up to the call, and writes in order to wait for it. That write retries the
// same child job.
//
// A function registers a compensation by appending an entry for it. Package compensation reads
// those entries when the job fails or is canceled.
//
// # Rules for changes
//
// Starting, canceling or retrying a child job can end it at once, which calls back into this
// package. So code that does one of these stores the header first, and reads it again afterward.
package journal
