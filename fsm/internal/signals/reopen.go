package signals

import (
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/payload"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/worker"
)

// In a graph, a signal is decoded by the tasks that read it, after its wait has finished. Failing
// such a task would compensate the job for a sender's slip. So the task is postponed without using
// an attempt. If nothing has acted on the signal yet, it is also set aside, and the wait opens
// again.

// A postponed task waits for as long as its signal is old, within these limits.
const (
	minPostponeMS = 1000
	maxPostponeMS = 5 * 60_000
)

// InputFailed handles a failure if it says that an input from a signal does not decode.
func InputFailed(t *txn.Tx, c *fsmpb.FailTask) (a txn.Answer, handled bool) {
	if c.UndecodableInput == nil || !t.Since(meta.VersionSetAside) {
		return a, false
	}
	ref, fence, s, l, _ := worker.FindReported(t, c.Session, c.Fence, c.Task)
	if l == nil || l.Revoked {
		return a, false
	}
	j := t.Job(ref.Job)
	waits := waitsIn(t, j, failedPart(&j.Plan.Steps[ref.Step], *c.UndecodableInput))
	if len(waits) == 0 {
		return a, false
	}
	a = txn.Answer{Job: j.ID, State: j.State}
	tk := t.Task(j, ref)
	failure := worker.TruncateError(t, c.Error)
	lease.Drop(t, s, fence, l)
	lease.RecordAttempt(t, ref, tk, s, fence, l, job.EndError, failure)
	if lease.ContinueWithOtherAttempt(t, j, ref, tk, fence) {
		return a, true
	}
	result := job.DecodeResult(j.ResultOf(t, j.Ref(waits[0])))
	worker.Postpone(t, j, ref, tk, min(max(t.Now-result.By.Ended, minPostponeMS), maxPostponeMS))
	// A blob's ID is derived from its step, which so cannot store a second one.
	if len(waits) == 1 && result.Value.Blob == nil && mayReopen(t, j, waits[0]) {
		reopen(t, j, waits[0], Undecoded{Reason: failure.Message, Reader: ref.Step})
	}
	return a, true
}

// failedPart returns the expression that yields a member of a step's input, or else the whole
// input.
func failedPart(sp *job.StepPlan, member string) *dag.Expr {
	input := &sp.Step.Input
	for input.Op == dag.OpAs {
		input = input.Of
	}
	if i := slices.IndexFunc(input.Fields, func(f dag.Field) bool { return f.Name == member }); i >= 0 {
		return &input.Fields[i].Of
	}
	return input
}

// waitsIn returns the steps whose signals an expression reads, directly or through races.
func waitsIn(t *txn.Tx, j *job.Job, e *dag.Expr) (waits []uint32) {
	seen := map[dag.StepID]bool{}
	var visit func(dag.StepID)
	visit = func(d dag.StepID) {
		if seen[d] || j.Steps[d].State != record.TaskSuccess {
			return
		}
		seen[d] = true
		t.Spend(1)
		switch step := j.Plan.Graph.Step(d); {
		case step.Kind == dag.StepSome:
			step.Input.EachStep(visit)
		case step.Kind == dag.StepSignal && receiptOf(t, j, uint32(d)) != nil:
			waits = append(waits, uint32(d))
		}
	}
	e.EachStep(visit)
	return waits
}

// mayReopen reports whether nothing has depended on the signal of a wait so far.
func mayReopen(t *txn.Tx, j *job.Job, wait uint32) bool {
	if j.State != record.JobRunning || j.Steps[wait].Seq == 0 {
		return false
	}
	t.SpendSteps(j)
	return !slices.ContainsFunc(j.Plan.Graph.Dependents(dag.StepID(wait)), func(d dag.StepID) bool {
		return hasActed(j, d) || hasDecidedOn(j, d, dag.StepID(wait))
	})
}

func hasActed(j *job.Job, d dag.StepID) bool {
	s := &j.Steps[d]
	neverLeased := s.Fence == record.Fence{} && !s.Marked(job.MarkMayHaveActed)
	isQueued := j.Plan.Steps[d].Plain() && (s.State == record.TaskPending || s.State == record.TaskRetry)
	isIdle := s.State == record.TaskBlocked || isQueued
	return !isIdle || !(neverLeased || s.OnlyRejected())
}

// hasDecidedOn reports whether a condition of step d has tested the result of a wait.
func hasDecidedOn(j *job.Job, d, wait dag.StepID) (yes bool) {
	_, decided := j.Steps[d].Decided()
	for _, c := range j.Plan.Graph.Step(d).When {
		c.Of.EachStep(func(tested dag.StepID) { yes = yes || (decided && tested == wait) })
	}
	return yes
}

// reopen sets aside the signal of a wait, and returns the job to where it was before the delivery.
func reopen(t *txn.Tx, j *job.Job, wait uint32, u Undecoded) {
	ref := j.Ref(wait)
	r := receiptOf(t, j, wait)
	u.Name = j.Plan.Steps[wait].Step.Task
	u.Seq = r.seq
	u.subject = r.subject
	SetAside(t, j, u, resultOf(t, j, wait))
	t.Del(keyReceipt(ref))
	t.Resize(j, -int64(job.DecodeResult(j.ResultOf(t, ref)).Value.Size()))
	payload.DropResult(t, j, ref)
	j.Memo = nil
	j.Left++
	for _, d := range j.Plan.Graph.Dependents(dag.StepID(wait)) {
		block(t, j, uint32(d))
	}
	// The other cases of a select have ignored their timeouts and subjects since the wait had won
	// it.
	var deaf []uint32
	for i := range uint32(len(j.Steps)) {
		if j.Plan.Steps[i].Step.Kind == dag.StepSignal && !listens(j, i) {
			deaf = append(deaf, i)
		}
	}
	j.Steps[wait].SetState(ref, record.TaskBlocked)
	j.Steps[wait].SetState(ref, record.TaskWaiting)
	for _, i := range deaf {
		if listens(j, i) {
			resumeWait(t, j, i)
		}
	}
}

// block makes a step for which hasActed is false wait for one more dependency.
func block(t *txn.Tx, j *job.Job, i uint32) {
	s := &j.Steps[i]
	if s.State != record.TaskBlocked {
		s.Fence = record.Fence{} // first, so that it does not count as interrupted
		lease.CancelTask(t, j, j.Ref(i), &s.Task, job.CauseCanceled)
		s.SetState(j.Ref(i), record.TaskBlocked)
		s.Marks &^= job.MarkRejected
		s.Seq = 0
		s.DelayDue = 0
	}
	s.Waiting++
	j.Touch(i)
}

// resumeWait lets a step listen again, with the timeout and the rank that it had from its start.
func resumeWait(t *txn.Tx, j *job.Job, i uint32) {
	s := &j.Steps[i]
	if ms := j.Plan.Steps[i].Opts.WithinMS; ms > 0 && s.Due == 0 {
		s.Due = max(meta.SeqTimeMS(s.Seq)+ms, t.Now+1)
		t.SetTimer(s.Due, record.TimerSignalTimeout, j.Ref(i))
	}
	j.Touch(i)
	unlisten(t, j, i)
	StepWaits(t, j, i)
}
