package workflow

import (
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// resumeGroup resumes a map or fold when its job is retried. Its canceled and expired tasks run
// again, and so does the task that failed it.
func resumeGroup(t *txn.Tx, j *job.Job, sp *job.StepPlan, ref record.TaskRef, g *job.Group) {
	j.Steps[ref.Step].SetState(ref, record.TaskPending)
	j.Touch(ref.Step)
	g.Dirty = true
	if sp.Opts.RunAll {
		resetFailedItems(t, j, ref.Step, g)
	}
	if w := g.Waiting(); w > 0 {
		lease.AddPending(t, j, sp, int64(w))
	}
	if !sp.Opts.RunAll {
		fatal := j.FailedAt
		if t.Since(meta.VersionRerun) {
			fatal = fatalTask(t, j, ref.Step, g)
		}
		t.EachTask(j.ID, ref.Step, func(r record.TaskRef, tk *job.Task) {
			if tk.State == record.TaskCanceled || tk.State == record.TaskExpired || r == fatal {
				tk.Attempts, tk.Crashes, tk.FirstLeaseMS = 0, 0, 0
				g.Live++
				lease.MakePending(t, j, r, tk)
			}
		})
	}
	lease.EnqueueGroup(t, j, ref.Step, g)
	FinishGroupIfDone(t, j, ref.Step, g)
}

// fatalTask returns the task whose death stopped a group, if there is one. Other dead tasks were
// tolerated and stay dead.
func fatalTask(t *txn.Tx, j *job.Job, step uint32, g *job.Group) (fatal record.TaskRef) {
	if g.Fatal > 0 {
		fatal = record.TaskRef{Job: j.ID, Step: step, Shard: g.Fatal - 1}
		g.Fatal = 0
		return fatal
	}
	// Below VersionRerun, groups did not record that task. It is the one dead task that g.Dead does
	// not count.
	var dead uint64
	var last record.Fence
	t.EachTask(j.ID, step, func(ref record.TaskRef, tk *job.Task) {
		if tk.State != record.TaskDead {
			return
		}
		dead++
		if tk.Fence.Index >= last.Index {
			fatal, last = ref, tk.Fence
		}
	})
	if dead <= g.Dead-g.Discarded {
		return record.TaskRef{}
	}
	return fatal
}

// KeyOverrides returns the key that holds a map's SetMap settings between the deletion of its group
// and the creation of the next.
func KeyOverrides(step record.TaskRef) []byte {
	return append(job.KeyInputOverride(step.Job, step.Step), 't')
}

// restoreOverrides gives a new group the SetMap settings that package manage has saved under
// KeyOverrides.
func restoreOverrides(t *txn.Tx, j *job.Job, i uint32, g *job.Group) {
	if j.Steps[i].Epoch == 0 && !j.InputChanged {
		return
	}
	if b := t.Get(KeyOverrides(j.Ref(i))); b != nil {
		g.Overrides = job.DecodeGroup(b).Overrides
		t.Del(KeyOverrides(j.Ref(i)))
	}
}

// SkipGroup records whether a map or fold that had started was skipped, so that expressions do not
// mistake its partial results for a complete result.
func SkipGroup(t *txn.Tx, j *job.Job, i uint32, skipped bool) {
	if g := t.GroupOf(j, j.Ref(i)); g != nil && g.Skipped != skipped {
		g.Skipped, g.Dirty = skipped, true
	}
}
