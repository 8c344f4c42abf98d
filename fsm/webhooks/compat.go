//lint:file-ignore SA1019 This file keeps the released wrappers of kernel.Tx working.

package webhooks

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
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

func (t Tx) ChangeWebhook(c *fsmpb.ChangeWebhook) txn.Answer { return ChangeWebhook(t.Core(), c) }

func (t Tx) RemoveSome(namespace string, limit int) (removed int) {
	return RemoveSome(t.Core(), namespace, limit)
}

func (t Tx) ReportDelivery(c *fsmpb.ReportDelivery) txn.Answer { return ReportDelivery(t.Core(), c) }

func (t Tx) ReplayDelivery(c *fsmpb.ReplayDelivery) txn.Answer { return ReplayDelivery(t.Core(), c) }

func (t Tx) JobEnded(j *job.Job) { JobEnded(t.Core(), j) }

func (t Tx) TaskDead(j *job.Job, ref record.TaskRef, tk *job.Task, e *fsmpb.Error) {
	TaskDead(t.Core(), j, ref, tk, e)
}

func (t Tx) ReceiveWebhook(c *fsmpb.ReceiveWebhook) txn.Answer { return ReceiveWebhook(t.Core(), c) }

func (t Tx) FireReceipt(hash record.JobID) { FireReceipt(t.Core(), hash) }

func (t Tx) Flush() { Flush(t.Core()) }

func (t Tx) SetWebhook(c *fsmpb.SetWebhook) txn.Answer { return SetWebhook(t.Core(), c) }
