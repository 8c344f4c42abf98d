// Package replay runs durable functions on a worker. Package durable is its typed interface,
// package sdk connects it to the work stream, and fsm/internal/journal is the cluster's side.
//
// # Terms
//
//   - An operation is something that a function does through package durable, such as a step, a
//     call, a timer or a wait for a signal. The body is the function's code outside its steps.
//   - The journal is the cluster's numbered list of a function's operations, with an Entry for
//     each. An operation finds its entry by identity: its name, and its occurrence, which counts
//     the operations with that name. The function has met an entry once it has reached that
//     operation, and must meet the entries in the order of their numbers.
//   - To replay is to run the function from its start. An operation that has an entry returns the
//     recorded outcome, and only one without an entry acts. The function is behind until it has
//     come as far as an earlier attempt.
//   - A new entry is pending until a write has sent it to the cluster. Calls, timers and
//     compensations stay pending until the function runs a step, waits or returns, or until 100
//     entries or 128 KiB are pending.
//   - A step gets its entry when it succeeds or fails for good. After an error that will be
//     retried, the attempt ends, and the body sees nothing. The next attempt runs the step again.
//     When no attempt is left, the cluster records the error, and the body then gets it.
//   - An Execution is a goroutine that runs the function, with its copy of the journal. An attempt
//     is one lease of the function's task, and Host is its interface. A turn is the time during
//     which one attempt drives an execution.
//   - To wait, an execution suspends the task, which ends the attempt and frees its slot. Replaying
//     after every wait would take quadratic time, so the goroutine then stays parked in the Cache
//     for 2 to 60 seconds, depending on the journal's length, and can have another turn (cache.go).
//     That is only an optimization: the cluster may give the task to any worker.
//   - A run lasts until the function returns or continues as new. Each run has its own journal.
//   - Code that has changed may not fit the journal. It is a deviation if the code skips an entry
//     or inserts an operation. It is a mismatch if a recorded result does not decode, or if the
//     code reaches an entry after a later one. Code that swaps two steps thus causes first a
//     deviation and then a mismatch (fit.go).
//   - A strict function, which durable.Define creates, holds its job at a deviation or a mismatch:
//     the attempt ends with a HeldError, and the cluster offers the job again until a worker's code
//     fits. A run that durable.New of an earlier release has recorded stays lenient: it fails at a
//     mismatch, and only warns of a deviation. The entries that it then inserts are flagged as added.
//   - A marker is an entry that records a decision of the code, such as the answer of
//     durable.Changed (changes.go).
//   - A dry run replays a journal without effects, to test whether code fits it (dry_run.go).
//   - A call is given to the function when Get, First or Completed tells it that the call has
//     finished. The end of a run compensates the calls that were not given (cancel.go), and a
//     commit makes final those that were (commit.go).
//
// # Example
//
// A strict function runs the step "charge", calls the workflow "ship", and then sleeps for an hour.
//
//  1. Run finds no parked execution, and starts one. Step finds no entry for "charge", so it runs
//     the step, and writes the result as entry 1 before it returns.
//  2. Start appends the call as entry 2, which is pending. Get asks for its result and has to wait,
//     so one write sends the entry and suspends the task. The goroutine parks, and Run returns an
//     Outcome with Suspended.
//  3. "ship" finishes a second later, and the task comes back to the same worker. Run takes the
//     execution from the cache, catchUp reads the call's result, and Get returns it.
//  4. Sleep writes a timer as entry 3, and suspends the task. An hour is longer than an execution
//     stays parked, so the goroutine ends.
//  5. After the hour, some worker starts a new execution, which replays. Step returns the recorded
//     result without charging again. Start checks that the call's input is still the same, and Get
//     and Sleep return at once. The function returns, and Run returns its result.
//
// Suppose that a deploy during that hour has added the step "audit" before "charge". The replay
// then reaches "audit" where the journal has "charge". That is a deviation, so the job is held at
// entry 1, and "audit" does not run. If the new code runs "audit" only when durable.Changed is
// true, it fits: Changed is false while the function is behind, and a new job records a marker and
// gets true.
//
// # Stopping
//
// An execution that cannot go on ends its goroutine with runtime.Goexit. Unlike an error or a
// panic, the function cannot ignore that. This is what a comment means by "does not return". The
// function's deferred calls run then, also at a long sleep or when a parked execution is evicted.
// An operation in one of them has no effect.
package replay
