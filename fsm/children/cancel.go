package children

import (
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// WaitOver cancels the children of a step that no longer waits for them, unless they are detached.
func (t Tx) WaitOver(j *kernel.Job, i uint32) {
	j.Steps[i].Seq = 0 // makes the step ignore the ends of its children
	if j.Plan.Steps[i].Step.Kind == dag.StepJobs {
		t.cancelAllItems(j, i)
	} else if !j.Plan.Steps[i].Opts.Detached {
		t.cancel(j, j.Ref(i))
	}
}

// cancel cancels the child of a step or item, and reports whether it was running.
func (t Tx) cancel(j *kernel.Job, at record.TaskRef) (ran bool) {
	c := t.Child(at)
	if c == nil || c.State.Ended() {
		return false
	}
	id := c.ID
	reason := "job " + j.ID.String() + t.StoredText(", its parent, has ended", ", of which it is a step, has ended")
	kernel.CancelJob(t.Tx, &fsmpb.CancelJob{Job: id[:], Reason: reason})
	return true
}

// cancelAllItems starts to cancel the children of a step's items. A timer continues the work that
// exceeds the entry's budget. Precondition: the step ignores the ends of its children.
func (t Tx) cancelAllItems(j *kernel.Job, i uint32) {
	ref := j.Ref(i)
	m := ManyOf(t, ref)
	if m == nil || m.Over || j.Plan.Steps[i].Opts.Detached {
		return
	}
	m.Over = true
	t.setMany(ref, m)
	if !t.Since(kernel.VersionFamily) {
		t.AdvanceChildren(ref)
		return
	}
	// Start with the latest items: they are the ones that are running and would start more tasks.
	for n, live := m.Next, m.Live; n > 0 && live > 0 && !t.Spent(); n-- {
		t.Spend(kernel.KeyCost)
		if at := item(ref, n-1); !t.HasItem(at) && t.cancel(j, at) {
			live--
		}
	}
	t.sweep(j, ref, m)
}

// sweep continues to cancel the children of a step's items, as far as the entry's budget allows.
func (t Tx) sweep(j *kernel.Job, ref record.TaskRef, m *Many) {
	if t.Since(kernel.VersionFamily) {
		t.cancelItems(j, ref, m, t.Spent)
		return
	}
	for ; m.swept < m.Next; m.swept++ {
		if t.Spent() {
			t.AdvanceChildren(ref)
			break
		}
		t.Spend(kernel.KeyCost)
		t.cancel(j, item(ref, m.swept))
	}
	t.setMany(ref, m)
}

// cancelItems cancels the children that the sweep has not reached, until stop returns true. It
// iterates over the stored links to children, because children from before a retry may be running
// beyond m.Next.
func (t Tx) cancelItems(j *kernel.Job, ref record.TaskRef, m *Many, stop func() bool) {
	t.EachChild(item(ref, m.swept), func(at record.TaskRef) bool {
		if at.Step != ref.Step {
			return false
		}
		t.Spend(kernel.KeyCost)
		if !t.HasItem(at) {
			t.cancel(j, at)
		}
		m.swept = at.Shard
		if stop() {
			t.AdvanceChildren(ref)
			return false
		}
		return true
	})
	t.setMany(ref, m)
}

// JobPurged finishes canceling the children of a job that is about to lose its links to them,
// because it is purged or continues as new.
func (t Tx) JobPurged(j *kernel.Job) {
	for i := range j.Steps {
		t.finishSweep(j, j.Ref(uint32(i)))
	}
}

func (t Tx) finishSweep(j *kernel.Job, ref record.TaskRef) {
	m := ManyOf(t, ref)
	switch {
	case m == nil || !m.Over:
	case t.Since(kernel.VersionFamily):
		t.cancelItems(j, ref, m, func() bool { return false })
	default:
		for n := m.Next; n > m.swept && m.Live > 0; n-- {
			t.Spend(kernel.KeyCost)
			if t.cancel(j, item(ref, n-1)) {
				m.Live--
			}
		}
	}
}

// StepCleared unlinks the children of a step that a retry restarts from scratch, so that the step
// gets new ones.
func (t Tx) StepCleared(j *kernel.Job, i uint32) {
	ref := j.Ref(i)
	t.finishSweep(j, ref)
	t.EachChild(ref, func(at record.TaskRef) bool {
		if at.Step == i {
			t.Del(record.KeyChild(at))
		}
		return at.Step == i
	})
	if ManyOf(t, ref) != nil {
		t.Del(keyMany(ref))
	}
}
