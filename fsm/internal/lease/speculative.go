package lease

import (
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/record"
)

const (
	// MinSlowMS is how long it has to run at least, and how often is looked.
	MinSlowMS = 1_000
)

// WatchForSlowItems has a map looked at for slow items once all of its items were begun.
func WatchForSlowItems(t *txn.Tx, j *job.Job, step uint32) {
	if !j.Plan.Steps[step].Opts.CopySlow {
		return
	}
	if g := t.Group(j, step); g.SpeculateAtMS == 0 && g.Waiting() == 0 {
		SetSpeculationTimer(t, j, step, g, t.Now+MinSlowMS)
	}
}

func SetSpeculationTimer(t *txn.Tx, j *job.Job, step uint32, g *job.Group, due int64) {
	g.SpeculateAtMS, g.Dirty = due, true
	t.SetTimer(due, record.DutyCopies, j.Ref(step))
}

func ClearSpeculationTimer(t *txn.Tx, j *job.Job, step uint32, g *job.Group) {
	if g.SpeculateAtMS > 0 {
		t.ClearTimer(g.SpeculateAtMS, record.DutyCopies, j.Ref(step))
		g.SpeculateAtMS, g.Dirty = 0, true
	}
}

// HasOtherAttempt reports whether an item goes on although its attempt f has just ended without a result: it has another.
func HasOtherAttempt(t *txn.Tx, j *job.Job, ref record.TaskRef, tk *job.Task, f record.Fence) bool {
	if tk.Speculative.Session == 0 {
		return false
	}
	if f == tk.Fence {
		tk.Session, tk.Fence, tk.Speculative = tk.Speculative.Session, tk.Speculative.Fence, job.Holder{}
		WatchForSlowItems(t, j, ref.Step)
	} else {
		tk.Speculative.Session = 0
	}
	t.MarkTask(j, ref, tk)
	return true
}

// CancelOtherAttempt makes an attempt the only one of its item. Its lease may be over.
func CancelOtherAttempt(t *txn.Tx, ref record.TaskRef, tk *job.Task, f record.Fence) {
	if tk.Speculative.Session == 0 {
		return
	}
	other := tk.Speculative
	if f == other.Fence {
		other = job.Holder{Session: tk.Session, Fence: tk.Fence}
		tk.Session, tk.Fence = tk.Speculative.Session, f
	}
	tk.Speculative.Session, tk.Dirty = 0, true
	s := t.M.Session(other.Session)
	l := s.Lease(other.Fence)
	RecordAttempt(t, ref, tk, s, other.Fence, l, job.EndCanceled, nil)
	Revoke(t, ref, other.Fence, s, l, job.CauseCanceled, "another attempt of the same item was first")
}
