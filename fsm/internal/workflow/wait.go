package workflow

import (
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/payload"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/record"
)

// A step that waits for something other than a worker is WAITING: it is in no lane, and holds a record of its job and at most two keys.
// What it waits for is a matter of features (StepWaits), which end the wait by Arrived.

// beginWait has a step wait, unless what it waits for is there.
func beginWait(t *txn.Tx, j *job.Job, i uint32) {
	s, ref, ms := &j.Steps[i], j.Ref(i), j.Plan.Steps[i].Opts.WithinMS
	s.SetState(ref, record.TaskWaiting)
	s.Seq = t.NextSeq()
	j.Touch(i)
	t.MarkChanged(j)
	t.Spend(txn.StepCost)
	if ms > 0 {
		s.Due = t.Now + ms
		t.SetTimer(s.Due, record.DutyLate, ref)
	}
	t.M.Hooks.StepWaits(t, j, i)
}

// FailWait ends a wait that has come to nothing, and the job with it.
func FailWait(t *txn.Tx, j *job.Job, i uint32, e *fsmpb.Error) {
	s := &j.Steps[i]
	lease.ClearWaitTimeout(t, j.Ref(i), &s.Task)
	s.Seq = 0
	failStep(t, j, j.Ref(i), e)
}

// CompleteWait ends the wait of a step: doc is its result, as the cluster itself has written it.
func CompleteWait(t *txn.Tx, j *job.Job, i uint32, doc []byte) {
	s, ref := &j.Steps[i], j.Ref(i)
	lease.ClearWaitTimeout(t, ref, &s.Task)
	kind := j.Plan.Steps[i].Step.Kind
	if kind != dag.StepSignal || !t.Since(meta.VersionSignalBuffers) { // see chosen
		s.Seq = 0
	}
	v, r := payload.StoreDocument(t, j, ref, doc)
	if r != nil {
		failStep(t, j, ref, &fsmpb.Error{Type: "fanfold.TooLarge", Message: r.Message})
		return
	}
	payload.SetResult(t, j, ref, job.TaskResult{Fence: record.Fence{Index: t.Index}, Value: v, By: job.Run{Began: t.Now, Ended: t.Now}})
	t.Charge(j, v.Size())
	if kind == dag.StepSome && t.Since(meta.VersionSignalBuffers) {
		notifyRaceWaits(t, j, i)
	}
	StepDone(t, j, i)
}

// WaitTimedOut notes that the timeout timer of a waiting step is gone.
func WaitTimedOut(t *txn.Tx, j *job.Job, i uint32) {
	j.Steps[i].Due = 0
	j.Touch(i)
}

// CompleteWaitWithError ends the wait of a settled step whose child failed. The error becomes the step's result.
func CompleteWaitWithError(t *txn.Tx, j *job.Job, i uint32, e *fsmpb.Error) {
	j.Steps[i].Seq = 0
	payload.StoreError(t, j, j.Ref(i), record.Fence{Index: t.Index}, e)
	StepDone(t, j, i)
}
