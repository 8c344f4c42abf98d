package kernel

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/record"
)

// Caught ends the wait of a settled step whose child failed. The error becomes the step's result.
func (t *Tx) Caught(j *Job, i uint32, e *fsmpb.Error) {
	j.Steps[i].Seq = 0
	t.KeepItemError(j, j.Ref(i), e)
	t.stepDone(j, i)
}

// KeepItemError stores the error of a settled item's child as the item's result.
func (t *Tx) KeepItemError(j *Job, ref record.TaskRef, e *fsmpb.Error) {
	v := settledError(e)
	t.setResult(j, ref, result{Fence: record.Fence{Index: t.Index}, Dead: true, Value: v})
	t.charge(j, v)
}

// JobError returns the error that failed a job: that of the step, or of the step's last attempt.
func (t *Tx) JobError(j *Job) *fsmpb.Error {
	if b := t.Get(record.KeyAttempt(j.FailedAt, StepErrorNumber)); b != nil {
		return DecodeAttempt(b).Err
	}
	return t.lastError(j, j.FailedAt)
}
