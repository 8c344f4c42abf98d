// Package worker grants tasks to workers, and implements the commands and timers that concern their
// sessions and attempts. It has no state of its own; its functions work on a *txn.Tx.
//
// A session is a worker's registration, from OpenSession to CloseSession. Granter leases the tasks
// that the dispatcher chooses for it. The worker ends each attempt with a report: CompleteTask,
// CompleteItems, FailTask or ReleaseTask. While the attempt runs, it can send SaveTask and TellJob.
// The package also handles timeouts, finds tasks that crash their workers (crash_isolation.go), and
// starts second attempts for slow items (speculative.go).
//
// A command can be applied twice if its first reply was lost. Its comment lists the codes with
// which it is refused, and says what happens if it is repeated.
//
// Invariants:
//   - A report changes a task only if its session and fencing token match a valid lease, so at most
//     one attempt's result is accepted.
//   - Only successes, errors and timeouts count toward a task's maximum attempts. Lost workers
//     count toward its crash limit. Releases, snoozes and rate limits count toward neither.
package worker
