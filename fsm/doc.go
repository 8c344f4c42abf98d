// Package fsm (server internals) is Fanfold's replicated state machine, which is also its
// scheduler. It is not part of the supported Go API.
//
// [Machine].Apply is the only way to change the state. Every replica applies the same entries in
// the same order and reaches the same bytes, so the effect of an entry must not depend on a clock,
// the network, randomness, goroutines or map order. Apply also assigns tasks to workers, in the
// entry that makes a task runnable or frees a slot, so a new leader has nothing to rebuild.
//
// This package joins the kernel and the features through three lists: commands.go has the commands
// of the log, timers.go the kinds of timers, and lifecycle.go the features that react to each event
// in a job's life. Start reading with package kernel.
//
// Only fsmpb, which has the commands as protobuf messages, and fsmtest, which drives a machine in
// tests, can be imported. The other packages are under internal. The foundation:
//
//	logentry   the encoding of log entries
//	record     IDs, states, keys and the encoding of records
//	store      the keys in Pebble
//	kernel     Machine: applying entries, commits, snapshots and reads; it lists its own parts
//	view       reads of jobs, tasks, workers and queues, and why a task waits
//
// The features:
//
//	queues        pauses, drains, purges, limits, quotas and retention
//	schedules     scheduled runs; cron parses their expressions
//	unique        unique keys, throttling and debouncing
//	batches       groups of jobs with callbacks
//	deadletter    the dead-letter queue, redrives and bulk operations
//	signals       signals and approval links
//	children      child jobs
//	compensation  sagas
//	journal       durable functions
//	catalog       the workflows that workers register
//	tasklog       the logs of tasks
//	tokens        API tokens and roles
//	namespaces    quotas and deletion of namespaces
//	audit         the audit log
//	webhooks      incoming and outgoing webhooks
//
// For tests, golden pins the bytes of records, and workflowmodel and queuemodel are naive reference
// models.
//
// A new feature is a package too. Like those of every feature, its functions take a
// *txn.Tx. It adds a line to each of the three lists that it needs, and its key tags and timer
// kinds to package record.
//
// There are three kinds of failure. A [Refusal] rejects a command, identically on every replica. A
// fault of this node, such as a damaged disk, is an error from Apply, and the process must stop. A
// bug panics, and Apply isolates it by quarantining the job that caused it.
package fsm
