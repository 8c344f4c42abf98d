// Package manage implements the commands by which users and operators change an existing job. It
// also purges jobs at the end of their retention, and has the commands for the cluster as a whole
// (cluster.go). It has no state of its own; its functions work on a *txn.Tx.
//
// A command can be applied twice if its first reply was lost. Its comment lists the codes with
// which it is refused and, unless it is obvious, says what happens if it is repeated.
//
// Invariants:
//   - A command validates before it writes, so a refusal leaves the job unchanged.
//   - Only Reopen makes an ended job run again, and only an ended job is purged.
//   - Retention does not purge a job that its parent or a compensation still needs (StillNeeded).
package manage
