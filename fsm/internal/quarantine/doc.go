// Package quarantine limits the damage of a bug in the state machine. Every replica applies the
// same log, so an entry that panics would otherwise stop all nodes, again at each restart.
//
// An entry consists of operations: timers, commands and grants. After a panic, kernel.Machine rolls
// back and calls Escalate, which chooses a recovery action for the faulty operation. When the entry
// runs again, RecoverCommand, RecoverTimer or RecoverDispatch applies that action. The usual one is
// to quarantine a job: to fail it with an internal error, so that all other jobs continue. See
// docs/internals/quarantine.md.
//
// Invariants:
//   - The choice of an action depends only on the replicated state and the entry, so all replicas
//     make the same one. The panic's message and stack are never stored.
//   - Each job that is quarantined, and each operation that is skipped, is recorded in a
//     txn.Incident.
package quarantine
