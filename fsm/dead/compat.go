//lint:file-ignore SA1019 This file keeps the released wrappers of kernel.Tx working.

package dead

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

func (t Tx) AdvanceBulk(
	c *fsmpb.AdvanceBulk,
	waits func(*kernel.Tx, *job.Job) string,
	retry func(*kernel.Tx, *fsmpb.RetryJob) txn.Answer,
) txn.Answer {
	return AdvanceBulk(t.Core(), c, unwrap(t, waits), unwrap(t, retry))
}

func (t Tx) Canceling(id record.JobID, j *job.Job) (runs, mayCancel bool) {
	return Canceling(t.Core(), id, j)
}

func (t Tx) JobEnded(j *job.Job) { JobEnded(t.Core(), j) }

func (t Tx) EndUndone(j *job.Job) { EndUndone(t.Core(), j) }

func (t Tx) DiscardJob(c *fsmpb.DiscardJob) txn.Answer { return DiscardJob(t.Core(), c) }

func (t Tx) StartRedrive(c *fsmpb.StartRedrive) txn.Answer { return StartRedrive(t.Core(), c) }

func (t Tx) StopRedrive(c *fsmpb.StopRedrive) txn.Answer { return StopRedrive(t.Core(), c) }

func (t Tx) FireRedrive(id RedriveID, waits func(*kernel.Tx, *job.Job) string) {
	FireRedrive(t.Core(), id, unwrap(t, waits))
}

func (t Tx) RemoveRedrives(namespace string) { RemoveRedrives(t.Core(), namespace) }

// unwrap adapts a callback that takes the kernel's wrapper.
func unwrap[A, R any](t Tx, f func(*kernel.Tx, A) R) func(*txn.Tx, A) R {
	return func(_ *txn.Tx, arg A) R { return f(t.Tx, arg) }
}
