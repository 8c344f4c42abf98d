package lease

import (
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/record"
)

const (
	// SlowLeastMS is how long it has to run at least, and how often is looked.
	SlowLeastMS = 1_000
)

// WatchSlow has a map looked at for slow items once all of its items were begun.
func WatchSlow(t *txn.Tx, j *job.Job, step uint32) {
	if !j.Plan.Steps[step].Opts.CopySlow {
		return
	}
	if g := t.Group(j, step); g.LookMS == 0 && g.Waiting() == 0 {
		LookAgain(t, j, step, g, t.Now+SlowLeastMS)
	}
}

func LookAgain(t *txn.Tx, j *job.Job, step uint32, g *job.Group, due int64) {
	g.LookMS, g.Dirty = due, true
	t.SetTimer(due, record.DutyCopies, j.Ref(step))
}

func LookNoMore(t *txn.Tx, j *job.Job, step uint32, g *job.Group) {
	if g.LookMS > 0 {
		t.ClearTimer(g.LookMS, record.DutyCopies, j.Ref(step))
		g.LookMS, g.Dirty = 0, true
	}
}

// HasOtherAttempt reports whether an item goes on although its attempt f has just ended without a result: it has another.
func HasOtherAttempt(t *txn.Tx, j *job.Job, ref record.TaskRef, tk *job.Task, f record.Fence) bool {
	if tk.Speculative.Session == 0 {
		return false
	}
	if f == tk.Fence {
		tk.Session, tk.Fence, tk.Speculative = tk.Speculative.Session, tk.Speculative.Fence, job.Holder{}
		WatchSlow(t, j, ref.Step)
	} else {
		tk.Speculative.Session = 0
	}
	t.Mark(j, ref, tk)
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
	KeepAttempt(t, ref, tk, s, other.Fence, l, job.EndCanceled, nil)
	Revoke(t, ref, other.Fence, s, l, job.CauseCanceled, "another attempt of the same item was first")
}
