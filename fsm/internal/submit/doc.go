// Package submit validates submissions and creates jobs. It has no state of its own; its functions
// work on a *txn.Tx.
//
// SubmitJob recognizes a repeated submission (duplicate.go, idempotency_key.go), validates the
// graph and input, applies task defaults, and asks the features to admit the job. It then stores
// the job and calls workflow.Start. SubmitFromCluster and SubmitDerived do the same for jobs that
// the cluster creates itself, such as child jobs.
//
// Invariants:
//   - Every job is created by SubmitJob, and only after all checks have passed.
//   - A submission whose job ID or idempotency key is in use creates no job.
//   - A job holds no pointers into the log entry that submitted it.
package submit
