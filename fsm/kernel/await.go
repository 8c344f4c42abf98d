package kernel

import (
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/record"
)

// A step that waits for something other than a worker is WAITING: it is in no lane, and holds a record of its job and at most two keys.
// What it waits for is a matter of features (StepWaits), which end the wait by Arrived.

// await has a step wait, unless what it waits for is there.
func (t *Tx) await(j *Job, i uint32) {
	s, ref, ms := &j.Steps[i], j.Ref(i), j.Plan.Steps[i].Opts.WithinMS
	s.set(ref, record.TaskWaiting)
	s.Seq = t.NextSeq()
	j.touch(i)
	t.Saw(j)
	t.Spend(stepCost)
	if ms > 0 {
		s.Due = t.Now + ms
		t.SetTimer(s.Due, record.DutyLate, ref)
	}
	t.M.features.StepWaits(t, j, i)
}

// GiveUp ends a wait that has come to nothing, and the job with it.
func (t *Tx) GiveUp(j *Job, i uint32, e *fsmpb.Error) {
	s := &j.Steps[i]
	t.dropLate(j.Ref(i), &s.Task)
	s.Seq = 0
	t.fail(j, j.Ref(i), e)
}

// Arrived ends the wait of a step: doc is its result, as the cluster itself has written it.
func (t *Tx) Arrived(j *Job, i uint32, doc []byte) {
	s, ref := &j.Steps[i], j.Ref(i)
	t.dropLate(ref, &s.Task)
	kind := j.Plan.Steps[i].Step.Kind
	if kind != dag.StepSignal || !t.Since(VersionSignalBuffers) { // see chosen
		s.Seq = 0
	}
	v, r := t.made(j, ref, doc)
	if r != nil {
		t.fail(j, ref, &fsmpb.Error{Type: "fanfold.TooLarge", Message: r.Message})
		return
	}
	t.setResult(j, ref, result{Fence: record.Fence{Index: t.Index}, Value: v, By: Run{Began: t.Now, Ended: t.Now}})
	t.charge(j, v)
	if kind == dag.StepSome && t.Since(VersionSignalBuffers) {
		t.judgeWaits(j, i)
	}
	t.stepDone(j, i)
}

// LateFired notes that the timeout timer of a waiting step is gone.
func (t *Tx) LateFired(j *Job, i uint32) {
	j.Steps[i].Due = 0
	j.touch(i)
}

func (t *Tx) dropLate(ref record.TaskRef, tk *Task) {
	if tk.Due > 0 {
		t.ClearTimer(tk.Due, record.DutyLate, ref)
		tk.Due = 0
	}
}

// stopWaiting takes a step out of its wait, which is over without a result.
func (t *Tx) stopWaiting(j *Job, ref record.TaskRef, tk *Task) {
	t.dropLate(ref, tk)
	t.M.features.WaitOver(t, j, ref.Step)
	tk.Seq = 0
}
