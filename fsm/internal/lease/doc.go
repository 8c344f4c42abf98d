// Package lease implements the state changes of a single task: entering and leaving its lane, being
// leased to a worker, waiting for a retry, and being canceled. Packages workflow and worker decide
// when these happen. It has no state of its own; its functions work on a *txn.Tx.
//
// A lane is a FIFO of runnable tasks within a queue (see package dispatch). A plain step is one
// that is neither a map nor a fold, and has one task. A map or fold has a group (job.Group), whose
// single lane entry stands for all items that have not started.
//
// MakePending and EnqueueGroup fill the lanes. Create leases a task, Revoke invalidates the lease,
// and Drop frees its slot. RecordAttempt keeps the task's history, EnterRetry and FireRetry
// implement its backoff, and CancelTask and CancelGroup end it early.
//
// Invariants:
//   - A PENDING task has exactly one lane entry, unless its job is paused.
//   - A STARTED task has one valid lease, or two during speculative execution.
//   - A task in RETRY has a timer.
//   - Every lease has its own fencing token, and tokens increase in the order of the grants.
//   - A revoked lease keeps its slot until its worker reports on it or its session ends.
package lease
