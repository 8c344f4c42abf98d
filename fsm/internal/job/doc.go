// Package job defines the records of a job, encodes and decodes them, and reads a job's values. It
// never writes to the store; the packages above it do that through txn.Tx.
//
// The main types are:
//
//   - Job, with one Step for each step of its graph.
//   - Task, the state of one unit of work, and Attempt and TaskResult, the outcomes of running it.
//   - Group, the state of a map or fold step. Its tasks are called shards. A task that has failed
//     and will not be retried is called dead.
//   - Plan, a graph resolved for one namespace. It is cached, not stored.
//   - Value, a payload that is inline or a Blob, and Source, which resolves the expressions of a
//     graph to a job's values.
//
// Replicas of different releases must store the same bytes, so an existing encoding never changes.
// A new field goes at the end of its record or into unused bits, and takes no space while it is
// zero. Code that modifies a Job, Task or Group must mark it as dirty, or the change is not
// written.
//
// Within the kernel, the package imports only refusal, meta and meter. It must not import dispatch.
package job
