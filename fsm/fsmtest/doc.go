// Package fsmtest (test tooling) supports the tests of the state machine.
//
//   - [Harness] drives an in-memory machine one log entry at a time. It checks the invariants after
//     every entry, and keeps the log so that a replay can be compared with the original.
//   - Functions such as [Submit] and [Complete] build commands, and [Chain], [MapFold] and others
//     build graphs. Jobs are named by strings (see [JobID]) and live in the namespace "default".
//   - [Script] has the actions of random histories, and checks the guarantees along the way.
//   - [Runner] interprets the text scripts in fsm/testdata/scripts.
//   - [Load] measures the work of each entry against a small budget.
//
// Failed checks end the test. Nothing here is safe for concurrent use.
package fsmtest
