// Package payload stores and reads the data of jobs: inputs, results, checkpoints and blobs. It has
// no state of its own; its functions work on a *txn.Tx.
//
// A payload of up to job.MaxInline bytes travels inside its command. A larger one is first uploaded
// as a blob (PutChunk). CheckValue validates either kind, Claim gives the blob to a job, and
// SetInput or SetResult stores the value. OpenList, CountList, InputDoc and ConditionHolds evaluate
// the expressions of a job's graph on the stored values.
//
// Invariants:
//   - A blob either belongs to one job, or has a timer that deletes it.
//   - An input or result is stored either in its job's record or under its own key, never both.
//   - What a function charges to the entry's budget (txn.Tx.Spend) does not depend on what this
//     replica has cached.
package payload
