package children

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// A parent that tolerates or catches the failure of a child "writes the child off": it appends the
// error to its link to the child. The link outlives the step's results and the child itself, so no
// retry runs that child again. The parent continues when the child's compensation has finished.

const (
	errorJobFailed   = "fanfold.JobFailed"
	errorJobCanceled = "fanfold.JobCanceled"
	maxErrorBytes    = 4 << 10
)

// WrittenOff reports whether the child of a step or item failed and its parent tolerates that.
func WrittenOff(r reader, at record.TaskRef) bool {
	return len(r.Get(record.KeyChild(at))) > len(record.JobID{})
}

// Dismiss removes the child of a step, item or call from the dead-letter queue, because its parent has
// handled its failure or is about to replace it. No operator has to, or could, retry it.
func Dismiss(t *txn.Tx, at record.TaskRef) {
	if !t.Since(meta.VersionHandledErrors) {
		return
	}
	t.Spend(txn.KeyCost)
	if c := workflow.Child(t, at); c != nil && c.State == record.JobFailure {
		t.Del(record.KeyDead(c.Namespace, c.FinishedMS, c.ID))
	}
}

func writeOff(t *txn.Tx, c *job.Job, at record.TaskRef) {
	Dismiss(t, at)
	cause := rootCause(t, c)
	e := record.NewEncoder(8 + len(cause.Type) + len(cause.Message))
	e.Str(cause.Type)
	e.Str(cause.Message)
	if cause.Details != "" {
		e.Str(cause.Details)
	}
	t.Set(record.KeyChild(at), slices.Concat(c.ID[:], e))
}

// caughtError returns the error of a child that was written off.
func caughtError(r reader, at record.TaskRef) *fsmpb.Error {
	d := record.NewDecoder("link to a child job", r.Get(record.KeyChild(at))[len(record.JobID{}):])
	e := &fsmpb.Error{Type: d.Str(), Message: d.Str()}
	if len(d.Rest) > 0 {
		e.Details = d.Str()
	}
	d.End()
	return e
}

// rootCause returns the error of the task that failed a job, at whatever depth it ran.
func rootCause(t *txn.Tx, c *job.Job) *fsmpb.Error {
	if c.State == record.JobCanceled {
		return &fsmpb.Error{Type: errorJobCanceled, Message: fmt.Sprintf("job %s was canceled%s", c.ID, refusal.ReasonSuffix(c.Reason))}
	}
	e := lease.JobError(t, c)
	if e.GetType() == errorJobFailed {
		at := c.Ref(c.FailedAt.Step)
		if m := ManyOf(t, at); m != nil {
			at.Shard = m.failedBy
		}
		if inner := workflow.Child(t, at); inner != nil && inner.State.Ended() && inner.State != record.JobSuccess {
			return rootCause(t, inner)
		}
	}
	// An error has a cause only from VersionErrorDetails on. It stands in for a child that was purged.
	return &fsmpb.Error{
		Type: cmp.Or(e.GetCause(), e.GetType()), Message: e.GetMessage(), Details: e.GetDetails(), Chain: e.GetChain(),
	}
}

// describeEnd describes the end of a child that did not succeed, for the error of its parent.
func describeEnd(t *txn.Tx, c *job.Job) string {
	text := fmt.Sprintf("ended as %s%s", c.State, refusal.ReasonSuffix(c.EndReason(c.Plan.Graph)))
	if t.Since(meta.VersionFamily) && c.State == record.JobFailure && c.Reason == "" {
		cause := rootCause(t, c)
		text += refusal.ReasonSuffix(cmp.Or(cause.Message, cause.Type))
	}
	return text
}

// failStep fails a step that runs child jobs, and cancels the children of its items.
func failStep(t *txn.Tx, j *job.Job, i uint32, why string) {
	e := &fsmpb.Error{Type: errorJobFailed, Message: refusal.Truncate(why, maxErrorBytes)}
	if c := failedChild(t, j.Ref(i)); c != nil {
		cause := rootCause(t, c)
		e.Cause, e.Details = cause.Type, cause.Details
	}
	j.Steps[i].Seq = 0 // makes the step ignore the ends of its children
	cancelAllItems(t, j, i)
	workflow.FailWait(t, j, i, e)
}

// failedChild returns the child job whose failure ends a step, or nil. It finds none below
// VersionErrorDetails.
func failedChild(t *txn.Tx, at record.TaskRef) *job.Job {
	if !t.Since(meta.VersionErrorDetails) {
		return nil
	}
	if m := ManyOf(t, at); m != nil {
		at.Shard = m.failedBy
	}
	if c := workflow.Child(t, at); c != nil && c.State.Ended() && c.State != record.JobSuccess {
		return c
	}
	return nil
}

// JobSettled resumes a parent that was waiting for the compensation of a child that it wrote off.
func JobSettled(t *txn.Tx, c *job.Job) {
	j, at := workflow.Parent(t, c)
	if j == nil || !waits(j, at.Step) || !WrittenOff(t, at) {
		return
	}
	step := j.Ref(at.Step)
	if at.Shard == 0 {
		workflow.AdvanceChildren(t, step)
		return
	}
	m := ManyOf(t, step)
	if n := slices.Index(m.compensating, at.Shard); n >= 0 {
		m.compensating = slices.Delete(m.compensating, n, n+1)
		setMany(t, step, m)
		itemDone(t, at)
	}
}
