// Package txn provides the transaction through which log entries read and change the state.
// Commands and job transitions are functions in higher packages that take a *Tx.
//
// The main types are:
//
//   - Env, which outlives transactions: the store, the caches, the dispatcher, and the hooks
//     through which the kernel calls features.
//   - Tx, the changes since the last commit. It loads jobs and tasks, sets timers, and tracks the
//     budget of the current entry.
//   - Result, the outcome of one entry, with an Answer for each command.
//   - Recovery and Incident, which describe how a panic in an entry is isolated.
//
// An entry must have the same effect on every replica. Its effect and its cost (Tx.Spend) must
// therefore not depend on what is cached, on when commits happen, or on a local clock. Changed
// jobs, groups, tasks and leases stay decoded in memory, and Tx.Flush encodes them before a commit.
// Only one goroutine at a time may use an Env or its Tx, except where a method says otherwise.
//
// Within the kernel, the package may import refusal, meta, window, meter, dispatch and job. It
// reaches everything above it through Env.Hooks.
package txn
