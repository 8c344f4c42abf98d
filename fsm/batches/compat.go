//lint:file-ignore SA1019 This file keeps the released wrappers of kernel.Tx working.

package batches

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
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

func (t Tx) Adopt(c *fsmpb.SubmitJob, a txn.Answer) txn.Answer { return Adopt(t.Core(), c, a) }

func (t Tx) Supersede(old *job.Job, by record.JobID) { Supersede(t.Core(), old, by) }

func (t Tx) Inherit(j *job.Job) { Inherit(t.Core(), j) }

func (t Tx) CloseBatch(c *fsmpb.CloseBatch) txn.Answer { return CloseBatch(t.Core(), c) }

func (t Tx) ReopenBatch(c *fsmpb.ReopenBatch) txn.Answer { return ReopenBatch(t.Core(), c) }

func (t Tx) CancelBatch(c *fsmpb.CancelBatch) txn.Answer { return CancelBatch(t.Core(), c) }

func (t Tx) Canceling(id record.BatchID, j *job.Job) (runs, mayCancel bool) {
	return Canceling(t.Core(), id, j)
}

func (t Tx) PurgeBatch(c *fsmpb.PurgeBatch) txn.Answer { return PurgeBatch(t.Core(), c) }

func (t Tx) FireBatch(id record.BatchID) { FireBatch(t.Core(), id) }

func (t Tx) RemoveSome(namespace string, after record.BatchID, limit int) (next record.BatchID, found int) {
	return RemoveSome(t.Core(), namespace, after, limit)
}

func (t Tx) CreateBatch(c *fsmpb.CreateBatch) txn.Answer { return CreateBatch(t.Core(), c) }

func (t Tx) MayJoin(c *fsmpb.SubmitJob, raw []byte) *refusal.Refusal {
	return MayJoin(t.Core(), c, raw)
}

func (t Tx) Joining(batch []byte) { Joining(t.Core(), batch) }

func (t Tx) JobCreated(j *job.Job) { JobCreated(t.Core(), j) }

func (t Tx) JobEnded(j *job.Job) { JobEnded(t.Core(), j) }

func (t Tx) JobReopened(j *job.Job) { JobReopened(t.Core(), j) }

func (t Tx) MayReopen(j *job.Job) *refusal.Refusal { return MayReopen(t.Core(), j) }
