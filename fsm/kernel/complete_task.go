package kernel

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/record"
)

// CompleteTask stores the result of an attempt and goes on: the slot is free, what waited for the task
// is runnable, and both may be leased in this very entry. Proposed when a worker reports success.
//
// Refusals: STALE (the lease is over: another attempt has the task, or had it), CANCELED (the job has
// ended; the slot is free now), TOO_LARGE, INVALID, NOT_FOUND (blob).
// Again: the same fence with the same result is acknowledged as Duplicate, for the first reply may
// have been lost.
func CompleteTask(t *Tx, c *fsmpb.CompleteTask) Answer {
	ref, fence, s, l, refusal := t.Reported(c.Session, c.Fence, c.Task)
	if refusal != nil {
		return Answer{Refusal: refusal}
	}
	if l == nil {
		return t.lateResult(ref, fence, c.Result)
	}
	if l.Revoked {
		t.dropLease(s, fence, l)
		return t.withdrawn(ref, fence, l)
	}
	j := t.Job(ref.Job)
	v, r := t.CheckValue(c.Result, ref.Job)
	if r != nil {
		// The lease stays: the worker has to say how the attempt ended.
		return Answer{Refusal: r}
	}
	t.dropLease(s, fence, l)
	tk := t.Task(j, ref)
	t.only(ref, tk, fence)
	t.setResult(j, ref, result{Fence: fence, Value: v, By: t.runOf(tk, s, l)})
	tk.Attempts++
	tk.Session = 0
	t.dropSaved(ref, tk)
	t.Claim(v, j)
	t.charge(j, v)
	t.M.State.Completions++
	t.meterEnd(j, ref, EndSuccess, l.GrantedMS, 1)
	t.Saw(j)
	if j.Plan.Steps[ref.Step].Plain() {
		t.stepDone(j, ref.Step)
	} else {
		t.unhold(j, ref)
		if j.Plan.Steps[ref.Step].Opts.CopySlow {
			t.Group(j, ref.Step).spentMS += uint64(t.Now - l.GrantedMS)
		}
		tk.set(ref, record.TaskSuccess)
		t.shardDone(j, ref)
	}
	return Answer{Job: j.ID, State: j.State}
}

// Reported reads what every report names: the task, the fence, and the lease that it is under; l is nil
// when that is over.
func (t *Tx) Reported(id uint64, f *fsmpb.Fence, task *fsmpb.TaskRef) (ref record.TaskRef, fence record.Fence, s *Session, l *Lease, r *Refusal) {
	ref, ok := record.TaskRefOf(task)
	if !ok {
		return ref, fence, nil, nil, Refuse(CodeInvalid, "a report must identify the job (16 bytes), the step and the shard")
	}
	fence = record.FenceOf(f)
	s, l = t.leaseOf(id, fence, ref)
	return ref, fence, s, l, nil
}

// leaseOf finds the lease that a report names, or nil.
func (t *Tx) leaseOf(id uint64, f record.Fence, ref record.TaskRef) (*Session, *Lease) {
	s := t.M.sessions[id]
	if s == nil {
		return nil, nil
	}
	if x := t.M.stretchOf(ref); x != nil {
		t.loosen(x)
	}
	if l := s.leases[f]; l != nil && l.Ref == ref {
		return s, l
	}
	return nil, nil
}

// lateResult answers a result whose lease is over. It changes nothing but the counters.
func (t *Tx) lateResult(ref record.TaskRef, f record.Fence, p *fsmpb.Value) Answer {
	j := t.Job(ref.Job)
	if j == nil {
		return t.stale(ref, f)
	}
	if b := j.ResultOf(t, ref); b != nil {
		if r := DecodeResult(b); r.Fence == f {
			if v, refusal := t.CheckValue(p, ref.Job); refusal == nil && v.equal(r.Value) {
				t.M.State.Duplicates++
				return Answer{Job: ref.Job, Duplicate: true}
			}
		}
	}
	return t.stale(ref, f)
}

func (t *Tx) stale(ref record.TaskRef, f record.Fence) Answer {
	t.M.State.Stale++
	return No(CodeStale, "the lease %s of task %s is no longer valid: discard the result", f, ref)
}

// withdrawn answers a report under a lease of which only the slot was left.
func (t *Tx) withdrawn(ref record.TaskRef, f record.Fence, l *Lease) Answer {
	if l.Cause == CauseTimeout {
		return t.stale(ref, f)
	}
	return No(CodeCanceled, "job %s has ended: the result is not needed", ref.Job)
}
