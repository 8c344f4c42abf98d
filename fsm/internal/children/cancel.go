package children

import (
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/payload"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// WaitOver cancels the children of a step that no longer waits for them, unless they are detached.
func WaitOver(t *txn.Tx, j *job.Job, i uint32) {
	j.Steps[i].Seq = 0 // makes the step ignore the ends of its children
	if j.Plan.Steps[i].Step.Kind == dag.StepJobs {
		cancelAllItems(t, j, i)
	} else if !j.Plan.Steps[i].Opts.Detached {
		cancel(t, j, j.Ref(i))
	}
}

// cancel cancels the child of a step or item, and reports whether it was running.
func cancel(t *txn.Tx, j *job.Job, at record.TaskRef) (ran bool) {
	c := workflow.Child(t, at)
	if c == nil || c.State.Ended() {
		return false
	}
	id := c.ID
	reason := "job " + j.ID.String() + t.StoredText(", its parent, has ended", ", of which it is a step, has ended")
	manage.CancelJob(t, &fsmpb.CancelJob{Job: id[:], Reason: reason})
	return true
}

// cancelAllItems starts to cancel the children of a step's items. A timer continues the work that
// exceeds the entry's budget. Precondition: the step ignores the ends of its children.
func cancelAllItems(t *txn.Tx, j *job.Job, i uint32) {
	ref := j.Ref(i)
	m := ManyOf(t, ref)
	if m == nil || m.Over || j.Plan.Steps[i].Opts.Detached {
		return
	}
	m.Over = true
	setMany(t, ref, m)
	if !t.Since(meta.VersionFamily) {
		workflow.AdvanceChildren(t, ref)
		return
	}
	// Start with the latest items: they are the ones that are running and would start more tasks.
	for n, live := m.Next, m.Live; n > 0 && live > 0 && !t.Spent(); n-- {
		t.Spend(txn.KeyCost)
		if at := item(ref, n-1); !payload.HasItem(t, at) && cancel(t, j, at) {
			live--
		}
	}
	sweep(t, j, ref, m)
}

// sweep continues to cancel the children of a step's items, as far as the entry's budget allows.
func sweep(t *txn.Tx, j *job.Job, ref record.TaskRef, m *Many) {
	if t.Since(meta.VersionFamily) {
		cancelItems(t, j, ref, m, t.Spent)
		return
	}
	for ; m.swept < m.Next; m.swept++ {
		if t.Spent() {
			workflow.AdvanceChildren(t, ref)
			break
		}
		t.Spend(txn.KeyCost)
		cancel(t, j, item(ref, m.swept))
	}
	setMany(t, ref, m)
}

// cancelItems cancels the children that the sweep has not reached, until stop returns true. It
// iterates over the stored links to children, because children from before a retry may be running
// beyond m.Next.
func cancelItems(t *txn.Tx, j *job.Job, ref record.TaskRef, m *Many, stop func() bool) {
	workflow.EachChild(t, item(ref, m.swept), func(at record.TaskRef) bool {
		if at.Step != ref.Step {
			return false
		}
		t.Spend(txn.KeyCost)
		if !payload.HasItem(t, at) {
			cancel(t, j, at)
		}
		m.swept = at.Shard
		if stop() {
			workflow.AdvanceChildren(t, ref)
			return false
		}
		return true
	})
	setMany(t, ref, m)
}

// JobPurged finishes canceling the children of a job that is about to lose its links to them,
// because it is purged or continues as new.
func JobPurged(t *txn.Tx, j *job.Job) {
	for i := range j.Steps {
		finishSweep(t, j, j.Ref(uint32(i)))
	}
}

func finishSweep(t *txn.Tx, j *job.Job, ref record.TaskRef) {
	m := ManyOf(t, ref)
	switch {
	case m == nil || !m.Over:
	case t.Since(meta.VersionFamily):
		cancelItems(t, j, ref, m, func() bool { return false })
	default:
		for n := m.Next; n > m.swept && m.Live > 0; n-- {
			t.Spend(txn.KeyCost)
			if cancel(t, j, item(ref, n-1)) {
				m.Live--
			}
		}
	}
}

// StepCleared unlinks the children of a step that a retry restarts from scratch, so that the step
// gets new ones.
func StepCleared(t *txn.Tx, j *job.Job, i uint32) {
	ref := j.Ref(i)
	finishSweep(t, j, ref)
	workflow.EachChild(t, ref, func(at record.TaskRef) bool {
		if at.Step == i {
			Dismiss(t, at)
			t.Del(record.KeyChild(at))
		}
		return at.Step == i
	})
	if ManyOf(t, ref) != nil {
		t.Del(keyMany(ref))
	}
}
