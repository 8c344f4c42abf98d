package lease

import (
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

const (
	// MinSlowMS is how long an item must run before it can count as slow. It is also the delay of
	// the first check for slow items.
	MinSlowMS = 1_000
)

// WatchForSlowItems schedules a check for slow items, if the map uses speculative execution, none
// of its items is waiting to start, and no check is scheduled yet.
func WatchForSlowItems(t *txn.Tx, j *job.Job, step uint32) {
	if !j.Plan.Steps[step].Opts.CopySlow {
		return
	}
	if g := t.Group(j, step); g.SpeculateAtMS == 0 && g.Waiting() == 0 {
		SetSpeculationTimer(t, j, step, g, t.Now+MinSlowMS)
	}
}

// SetSpeculationTimer schedules a check for slow items of a map. Precondition: none is scheduled.
func SetSpeculationTimer(t *txn.Tx, j *job.Job, step uint32, g *job.Group, due int64) {
	g.SpeculateAtMS, g.Dirty = due, true
	t.SetTimer(due, record.TimerSpeculation, j.Ref(step))
}

// ClearSpeculationTimer cancels the scheduled check for slow items, if there is one.
func ClearSpeculationTimer(t *txn.Tx, j *job.Job, step uint32, g *job.Group) {
	if g.SpeculateAtMS > 0 {
		t.ClearTimer(g.SpeculateAtMS, record.TimerSpeculation, j.Ref(step))
		g.SpeculateAtMS, g.Dirty = 0, true
	}
}

// ContinueWithOtherAttempt is called when attempt f has ended without a result. It reports whether
// speculative execution has left the task a second running attempt, and if so makes that the task's
// only one.
func ContinueWithOtherAttempt(t *txn.Tx, j *job.Job, ref record.TaskRef, tk *job.Task, f record.Fence) bool {
	if tk.Speculative.Session == 0 {
		return false
	}
	if f == tk.Fence {
		tk.Session, tk.Fence, tk.Speculative = tk.Speculative.Session, tk.Speculative.Fence, job.AttemptOwner{}
		WatchForSlowItems(t, j, ref.Step)
	} else {
		tk.Speculative.Session = 0
	}
	t.MarkTask(j, ref, tk)
	return true
}

// CancelOtherAttempt makes f the task's only attempt: if speculative execution has started a second
// one, it is revoked. The lease of f itself may already have ended.
func CancelOtherAttempt(t *txn.Tx, ref record.TaskRef, tk *job.Task, f record.Fence) {
	if tk.Speculative.Session == 0 {
		return
	}
	other := tk.Speculative
	if f == other.Fence {
		other = job.AttemptOwner{Session: tk.Session, Fence: tk.Fence}
		tk.Session, tk.Fence = tk.Speculative.Session, f
	}
	tk.Speculative.Session, tk.Dirty = 0, true
	s := t.Env.Session(other.Session)
	l := s.Lease(other.Fence)
	RecordAttempt(t, ref, tk, s, other.Fence, l, job.EndCanceled, nil)
	Revoke(t, ref, other.Fence, s, l, job.CauseCanceled, "another attempt of the same item was first")
}
