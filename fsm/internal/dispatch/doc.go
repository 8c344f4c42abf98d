// Package dispatch decides which worker runs which task next. docs/internals/scheduling.md
// describes the rules.
//
// The main types are:
//
//   - Dispatcher, which matches runnable tasks with free slots.
//   - Registry, which holds each Queue and each Kind (task type).
//   - Lane, the runnable tasks of a queue that have the same kind, pinned version, priority and
//     fairness key. A Partition is the state of one fairness key.
//   - Session, a worker's registration, with a SlotGroup for each of its queues and a Lease for
//     each attempt that it holds.
//   - Limit, a rate or concurrency limit, and Limiter, its current state.
//
// Grants depend only on the stored state: indexes, marks and wakeups are derived from it, so a
// restarted replica makes the same grants. After Dispatch, no waiting task could run in a free
// slot, unless the entry reached its grant limit. The package is not safe for concurrent use.
//
// Within the kernel, the package imports only meta, window, meter, pool and trial. It must not
// import job, and reaches jobs through Granter.
package dispatch
