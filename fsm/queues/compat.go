//lint:file-ignore SA1019 This file keeps the released wrappers of kernel.Tx working.

package queues

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// Tx keeps the methods that releases exported. Each forwards to the function with its name.
//
// Deprecated: Use this package's functions, which take the transaction.
type Tx struct{ *kernel.Tx }

// Deprecated: Use this package's functions, which take the transaction.
func In(t *kernel.Tx) Tx { return Tx{Tx: t} }

func (t Tx) OverBudget(c *fsmpb.SubmitJob, from txn.Origin) *refusal.Refusal {
	return OverBudget(t.Core(), c, from)
}

func (t Tx) ClusterAtQuota() bool { return ClusterAtQuota(t.Core()) }

func (t Tx) Closed(j *job.Job) bool { return Closed(t.Core(), j) }

func (t Tx) SetBudget(c *fsmpb.SetBudget) txn.Answer { return SetBudget(t.Core(), c) }

func (t Tx) DeleteQueue(c *fsmpb.DeleteQueue) txn.Answer { return DeleteQueue(t.Core(), c) }

func (t Tx) SetLimit(c *fsmpb.SetLimit) txn.Answer { return SetLimit(t.Core(), c) }

func (t Tx) SetSlots(namespace string, n uint64) { SetSlots(t.Core(), namespace, n) }

func (t Tx) DropLimits(namespace string) { DropLimits(t.Core(), namespace) }

func (t Tx) DeleteLimit(c *fsmpb.DeleteLimit) txn.Answer { return DeleteLimit(t.Core(), c) }

func (t Tx) PurgeQueue(c *fsmpb.PurgeQueue) txn.Answer { return PurgeQueue(t.Core(), c) }

func (t Tx) FirePurgeQueue(q *dispatch.Queue) { FirePurgeQueue(t.Core(), q) }

func (t Tx) JobEnded(j *job.Job) { JobEnded(t.Core(), j) }

func (t Tx) EndUndone(j *job.Job) { EndUndone(t.Core(), j) }

func (t Tx) FireRetain(q *dispatch.Queue, s record.JobState) { FireRetain(t.Core(), q, s) }

func (t Tx) JobsAfter(id record.JobID, n int) []*job.Job { return JobsAfter(t.Core(), id, n) }

func (t Tx) ExemptIfKept(j *job.Job) { ExemptIfKept(t.Core(), j) }

func (t Tx) FireNeeded(id record.JobID) { FireNeeded(t.Core(), id) }

func (t Tx) SetQueue(c *fsmpb.SetQueue) txn.Answer { return SetQueue(t.Core(), c) }

func (t Tx) PauseQueue(c *fsmpb.PauseQueue) txn.Answer { return PauseQueue(t.Core(), c) }

func (t Tx) ResumeQueue(c *fsmpb.ResumeQueue) txn.Answer { return ResumeQueue(t.Core(), c) }

func (t Tx) DrainQueue(c *fsmpb.DrainQueue) txn.Answer { return DrainQueue(t.Core(), c) }

func (t Tx) UndrainQueue(c *fsmpb.UndrainQueue) txn.Answer { return UndrainQueue(t.Core(), c) }

func (t Tx) Reset(q *dispatch.Queue) { Reset(t.Core(), q) }
