// Package kernel is the core of the replicated state machine: it applies the
// log, runs jobs and gives their tasks to workers. Features such as schedules and signals are built
// on it, and package fsm connects them through hooks (hooks.go). Start reading at Machine.Apply.
//
// # Packages
//
// The kernel consists of these packages, all but this one in fsm/internal. Each may import only
// those listed before it, and job does not import dispatch.
//
//	refusal          the codes with which commands are refused, and the validation of names
//	meta             the machine's own record, its clocks and counters, and the version gates
//	headcache        the first keys of a stored range, cached in memory
//	nodestats        statistics that are not replicated
//	workerrank       the workers of a queue, ordered by their free slots
//	isolation        the isolation of tasks that may have crashed workers
//	dispatch         queues, lanes, sessions and limits; matches runnable tasks with free slots
//	job              the records of jobs, steps and tasks, and their encodings
//	txn              the transaction: write buffer, caches, timers, work budget and hooks
//	payload          inputs, results, checkpoints and blobs
//	uncertaineffect  tasks that may have had an effect without succeeding
//	lease            the state changes of one task: enqueue, lease, revoke, retry
//	workflow         the graph interpreter: starts and finishes steps, and ends jobs
//	stream           the output streams of jobs
//	worker           grants, and the commands that workers send
//	submit           the validation and creation of jobs
//	manage           the commands that change a job: cancel, pause, retry, purge and others
//	quarantine       the isolation of a job or operation that causes a panic
//	invariant        consistency checks
//	kernel           Machine: apply, commit, rollback, snapshots and reads
//
// Data types have methods; behavior is functions that take a *txn.Tx. A job.Job can encode itself
// and answer questions about itself, but workflow.StepDone(t, j, i) advances it, so every call
// shows which layer it enters. The packages from payload to quarantine have no state of their own.
//
// # The life of a task
//
// For each log entry, Machine.Apply fires the due timers, runs the commands, and dispatches tasks.
// fsm/timers.go and fsm/commands.go map timers and commands to their functions.
//
//  1. submit.SubmitJob creates a job whose steps are BLOCKED, and calls workflow.Start.
//  2. workflow.Activate starts each step that has no dependencies. For a task it calls
//     lease.MakePending, which puts the task into a lane of its queue. The task is PENDING.
//  3. dispatch.Dispatcher.Dispatch matches the task with a free slot of a worker's session, and
//     worker.Granter leases it with lease.Create. The task is STARTED, and the entry's result has a
//     txn.Grant, which the engine sends to the worker.
//  4. In a later entry, worker.CompleteTask checks the fencing token of the worker's report, frees
//     the slot with lease.Drop, and stores the result with payload.SetResult.
//  5. workflow.StepDone moves the step to SUCCESS and activates the dependents that are ready.
//     After the last step, workflow.End ends the job, and sets the timer for manage.FirePurge.
//
// If the attempt fails, worker.FailTask moves the task to RETRY, and lease.FireRetry makes it
// PENDING again after its backoff. If the worker is lost, worker.CloseSession requeues the task.
//
// # Invariants
//
//   - Apply is deterministic: an entry's effect depends only on the state and the entry, never on a
//     clock, a cache or the order of a Go map.
//   - The effect of an existing entry never changes. New behavior starts at a new cluster version,
//     and the old behavior stays beside it (package meta).
//   - An entry has a budget of work, and leaves what exceeds it to the next entry (package txn).
//   - The store holds whole entries only, together with the index of the last one (commit.go).
package kernel
