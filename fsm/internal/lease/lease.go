package lease

import (
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// NextFence returns a new fencing token: the entry's index, and a position within the entry.
func NextFence(t *txn.Tx) record.Fence {
	t.NextFencePos++
	return record.Fence{Index: t.Index, Pos: t.NextFencePos - 1}
}

// Create leases a task to the session h.Session, under the fencing token h.Fence and in a slot of
// g. The caller updates the task's state.
func Create(t *txn.Tx, j *job.Job, ref record.TaskRef, tk *job.Task, h job.AttemptOwner, g *dispatch.SlotGroup, part *dispatch.Partition) {
	sp := &j.Plan.Steps[ref.Step]
	l := &dispatch.Lease{Ref: ref, Queue: sp.Queue, Kind: sp.KindOf(ref), Part: tk.Part}
	startAttemptTimeout(t, sp, ref, tk, l)
	t.Env.AddLease(g, h.Fence, l, part)
	t.SaveLease(h.Session, h.Fence, l)
	t.MeterStart(j, ref, tk.Tries, 1)
	t.Env.State.Grants++
}

// GrantOf builds the Grant by which the engine tells a worker about the task's current lease. The
// caller adds the input.
func GrantOf(t *txn.Tx, j *job.Job, ref record.TaskRef, tk *job.Task) txn.Grant {
	sp, m := &j.Plan.Steps[ref.Step], t.Env
	return txn.Grant{
		Session: tk.Session, Fence: tk.Fence, Task: ref,
		Kind: m.Names.Kinds[sp.KindOf(ref)].Name, Step: sp.Step.Name, Workflow: j.Plan.Graph.Name,
		Queue: m.Names.Queues[sp.Queue].Name, Attempt: tk.Attempts + 1, Crashes: tk.Crashes,
		TimeoutMS: sp.Opts.TimeoutMS, HardTimeoutMS: sp.Opts.HardTimeoutMS, HeartbeatMS: sp.Opts.HeartbeatMS,
		Saved: tk.Saves > 0, Headers: j.Opts.GetHeaders(),
		Schedule: j.Opts.GetSchedule(), TickMS: j.Opts.GetTickMs(), Open: sp.Open, Undone: j.TimesUndone(t, ref.Step, sp.Step),
		MayOverlap: mayOverlap(t, j, ref.Step, sp.Queue, sp.KindOf(ref)), AtMostOnce: sp.Opts.AtMostOnce, MaxAttempts: sp.Retry.MaxAttempts,
		V12Rules: j.Steps[ref.Step].V12Rules, Paired: j.Plan.Steps[ref.Step].Step.Undo != nil,
		TickZone: j.Opts.GetTickZone(), OtherTypes: j.Steps[ref.Step].OtherTypes,
	}
}

// CountGroupLease counts a new lease in the group of a map or fold. The first lease moves the step
// to STARTED. It does nothing for a plain step.
func CountGroupLease(t *txn.Tx, j *job.Job, ref record.TaskRef) {
	g := t.GroupOf(j, ref)
	if g == nil {
		return
	}
	g.Held++
	g.Dirty = true
	if s := &j.Steps[ref.Step]; s.State == record.TaskPending {
		s.SetState(j.Ref(ref.Step), record.TaskStarted)
		j.Touch(ref.Step)
	}
}

// DecrementLeased undoes the count of CountGroupLease when a task is no longer leased.
func DecrementLeased(t *txn.Tx, j *job.Job, ref record.TaskRef) {
	if g := t.GroupOf(j, ref); g != nil {
		g.Held--
		g.Dirty = true
	}
}

// Revoke invalidates a lease and tells its worker to stop. The lease keeps its slot until Drop.
func Revoke(t *txn.Tx, ref record.TaskRef, f record.Fence, s *dispatch.Session, l *dispatch.Lease, cause, reason string) {
	clearAttemptTimeout(t, l)
	t.Env.RevokeLease(l, cause)
	t.SaveLease(s.ID, f, l)
	t.Result.Revokes = append(t.Result.Revokes, txn.Revoke{Session: s.ID, Fence: f, Task: ref, Cause: cause, Reason: reason})
}

// Drop ends a lease and frees its slot.
func Drop(t *txn.Tx, s *dispatch.Session, f record.Fence, l *dispatch.Lease) {
	clearAttemptTimeout(t, l)
	if l.Stored() {
		t.Del(record.KeyLease(s.ID, f))
	}
	t.Env.RemoveLease(s, f, l)
}
