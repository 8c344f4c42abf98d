package workflow

import (
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/payload"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// A step that waits for a signal or for child jobs, rather than for a worker, is WAITING. It is in
// no lane, and needs at most two keys besides its job's record. A feature learns of the wait
// through the hook StepWaits, and ends it with CompleteWait, CompleteWaitWithError or FailWait.

// beginWait moves a step to WAITING, sets its timeout and tells the features, which may complete
// the wait at once.
func beginWait(t *txn.Tx, j *job.Job, i uint32) {
	s, ref, ms := &j.Steps[i], j.Ref(i), j.Plan.Steps[i].Opts.WithinMS
	s.SetState(ref, record.TaskWaiting)
	s.Seq = t.NextSeq()
	if j.Plan.Steps[i].Step.Kind == dag.StepSignal {
		s.Place = job.Place{}
	}
	j.Touch(i)
	t.MarkChanged(j)
	t.Spend(txn.StepCost)
	if ms > 0 {
		s.Due = t.Now + ms
		t.SetTimer(s.Due, record.TimerSignalTimeout, ref)
	}
	t.Env.Hooks.StepWaits(t, j, i)
}

// FailWait ends a wait by failing the step with e.
func FailWait(t *txn.Tx, j *job.Job, i uint32, e *fsmpb.Error) {
	s := &j.Steps[i]
	lease.ClearWaitTimeout(t, j.Ref(i), &s.Task)
	s.Seq = 0
	failStep(t, j, j.Ref(i), e)
}

// CompleteWait finishes a waiting step or a race with the result doc, which the state machine has
// built.
func CompleteWait(t *txn.Tx, j *job.Job, i uint32, doc []byte) {
	s, ref := &j.Steps[i], j.Ref(i)
	lease.ClearWaitTimeout(t, ref, &s.Task)
	kind := j.Plan.Steps[i].Step.Kind
	// A signal wait keeps its Seq, from which job.Job.Progress tells that a select has chosen it.
	if kind != dag.StepSignal || !t.Since(meta.VersionSignalBuffers) {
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

// WaitTimedOut clears the due time of a waiting step whose timeout timer has fired.
func WaitTimedOut(t *txn.Tx, j *job.Job, i uint32) {
	j.Steps[i].Due = 0
	j.Touch(i)
}

// CompleteWaitWithError finishes a waiting step with the option Settled whose child job has failed.
// The error becomes the step's result.
func CompleteWaitWithError(t *txn.Tx, j *job.Job, i uint32, e *fsmpb.Error) {
	j.Steps[i].Seq = 0
	payload.StoreError(t, j, j.Ref(i), record.Fence{Index: t.Index}, e)
	StepDone(t, j, i)
}
