package worker

import (
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/dag/portable"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/payload"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/uncertaineffect"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// CompleteTask handles a worker's report of success. It stores the result, frees the slot and
// starts the steps that waited for the task. The same entry can then grant their tasks, and reuse
// the slot. The task's replies to requests are stored with its result, or not at all.
//
// Refusals: STALE (the lease has ended or timed out), CANCELED (the lease was revoked, usually
// because the job has ended; its slot is freed), TOO_LARGE, INVALID, NOT_FOUND (the result's blob).
//
// If repeated: the same result under the same fencing token is acknowledged as Duplicate, because
// the first reply may have been lost.
func CompleteTask(t *txn.Tx, c *fsmpb.CompleteTask) txn.Answer {
	ref, fence, s, l, refused := FindReported(t, c.Session, c.Fence, c.Task)
	if refused != nil {
		return txn.Answer{Refusal: refused}
	}
	if l == nil {
		return answerLateResult(t, ref, fence, c.Result)
	}
	if l.Revoked {
		lease.Drop(t, s, fence, l)
		return RejectRevoked(t, ref, fence, l)
	}
	j := t.Job(ref.Job)
	v, r := payload.CheckValue(t, c.Result, ref.Job)
	replies := len(c.Replies) > 0 && t.Since(meta.VersionRequests)
	if r == nil && replies {
		r = job.CheckReplies(c.Replies)
	}
	if r != nil {
		// Keep the lease: the worker still has to report an outcome that can be stored.
		return txn.Answer{Refusal: r}
	}
	if failure := lackedField(t, j, ref, v); failure != nil {
		return FailTask(t, &fsmpb.FailTask{Session: c.Session, Fence: c.Fence, Task: c.Task, Error: failure})
	}
	if replies {
		t.Env.Hooks.Reply(t, j, c.Replies)
	}
	lease.Drop(t, s, fence, l)
	tk := t.Task(j, ref)
	lease.CancelOtherAttempt(t, ref, tk, fence)
	uncertaineffect.Succeeded(t, j, ref)
	payload.SetResult(t, j, ref, job.TaskResult{Fence: fence, Value: v, By: lease.DescribeAttempt(t, tk, s, l)})
	t.MeterRecovery(j, ref, tk)
	tk.Attempts++
	tk.Session = 0
	payload.DropCheckpoints(t, ref, tk)
	payload.Claim(t, v, j)
	t.Charge(j, v.Size())
	t.Env.State.Completions++
	t.Env.NoteSuccess(s, l.Queue, l.Kind)
	t.MeterEnd(j, ref, job.EndSuccess, l.GrantedMS, 1)
	t.MarkChanged(j)
	if j.Plan.Steps[ref.Step].Plain() {
		workflow.StepDone(t, j, ref.Step)
	} else {
		lease.DecrementLeased(t, j, ref)
		if j.Plan.Steps[ref.Step].Opts.CopySlow {
			t.Group(j, ref.Step).SuccessMS += uint64(t.Now - l.GrantedMS)
		}
		tk.SetState(ref, record.TaskSuccess)
		workflow.ShardDone(t, j, ref)
	}
	return txn.Answer{Job: j.ID, State: j.State}
}

// lackedField returns the error of a result that lacks a field that a condition tests. Once stored,
// it would fail the job, and again after each retry. Another attempt can get a worker that has the field.
func lackedField(t *txn.Tx, j *job.Job, ref record.TaskRef, result job.Value) *fsmpb.Error {
	if !t.Since(meta.VersionTestedFields) {
		return nil
	}
	field, reads := j.Plan.Graph.LackedField(dag.StepID(ref.Step), result.Inline)
	t.Spend(reads * len(result.Inline) / txn.WriteBytesPerCost)
	if field == "" {
		return nil
	}
	return &fsmpb.Error{Type: "fanfold.MissingField", Message: portable.Sprintf("the result lacks the field %.80q, "+
		"which a condition tests: if it was renamed, run a worker that still writes the old name", field)}
}

// answerLateResult answers a result whose lease has ended: as Duplicate if the same attempt has
// already stored the same result, and otherwise as STALE. It changes only counters.
func answerLateResult(t *txn.Tx, ref record.TaskRef, f record.Fence, p *fsmpb.Value) txn.Answer {
	j := t.Job(ref.Job)
	if j == nil {
		return RejectStale(t, ref, f)
	}
	if b := j.ResultOf(t, ref); b != nil {
		if r := job.DecodeResult(b); r.Fence == f {
			if v, refusal := payload.CheckValue(t, p, ref.Job); refusal == nil && v.Equal(r.Value) {
				t.Env.State.Duplicates++
				return txn.Answer{Job: ref.Job, Duplicate: true}
			}
		}
	}
	return RejectStale(t, ref, f)
}
