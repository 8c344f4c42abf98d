// Package invariant checks that the state is consistent. Checker.Run reads the whole committed
// state, so it is for tests and diagnosis. It changes nothing that is stored.
//
// The records of jobs, groups and tasks are the source of truth. Run recomputes everything that is
// derived from them, and checks that:
//   - lane entries, timers, leases and the retention index are exactly those that the records
//     imply;
//   - the counters of jobs, groups, queues, task kinds and graphs match what they count;
//   - every record in memory encodes to its stored bytes, and the dispatcher's indexes match them;
//   - every unfinished job can make progress, or is paused or held back by a feature;
//   - no task waits while a free slot could run it.
//
// Features add their own checks through the functions passed to Run.
package invariant
