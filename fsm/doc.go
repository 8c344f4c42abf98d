// Package fsm is Fanfold's replicated state machine, and its scheduler.
//
// Apply(entries) is the only way to change the state. Every replica applies the same entries in the
// same order and comes to the same state, byte for byte: there is no clock, no network, no randomness,
// no goroutine and no map order in what an entry does. Which worker gets which task is decided here
// too, in the entry that made the task runnable, so a new leader has nothing to rebuild.
//
// It is a kernel and what stands on it, and this package puts them together: commands.go lists what can be in the log, timers.go what is done by
// time, and lifecycle.go who has a stake in the turns of a job's life. Begin with package kernel.
//
//	record     ids, states, the keyspace, and how records are written
//	entry      the entries of the log, and how they are written
//	kernel     transactions, timers, jobs and their steps, results, and dispatch
//	view       what there is to read of jobs, tasks, workers and queues, and why a task waits
//	queues     what operators set: pauses, drains, purges, limits, budgets, retention
//	schedules  jobs by the clock; cron has the expressions
//	unique     one job for several submissions
//	batches    groups of jobs, with callbacks
//	dead       jobs that have failed, and their return
//	signals    messages from outside, for steps that wait for them
//	children   jobs that are steps of others
//	undo       what a job that has failed had done, and its undoing
//	tasklog    what tasks write to their logs
//	tokens     who may call, and what
//	namespaces what a part of the users may take, and the removal of all that they have
//	audit      what people have changed
//	webhooks   messages that become jobs, and events that are delivered
//	internal   store keeps the keys in Pebble; model and queuemodel are reference interpreters
//	fsmpb      the commands
//	fsmtest    a machine for tests, and commands for it; golden pins the bytes of records
//
// A new feature is a folder in the shape of batches: a file a command, its keys, its records, its invariants, what there is to read of it, and its
// tests. It joins the lists here by a line each. In package record its timers get a number and its keys a tag, and in package kernel it gets a place
// for what it keeps in memory, if it does.
//
// Three kinds of "no": a Refusal is an answer, the same on every replica; a fault (this machine's disk,
// a damaged record) is returned by Apply as an error and stops the process; a bug panics with both states.
package fsm
