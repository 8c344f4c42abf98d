package worker

import (
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/record"
)

const (
	// slowFactor is how many times the mean time of an item another one has to take.
	slowFactor = 2
	// maxSpeculationItems bounds the live items among which is looked.
	maxSpeculationItems = 1_000
)

// FireSpeculation leaves the map to the end of the entry: only then is known which slots nobody else needs.
func FireSpeculation(t *txn.Tx, ref record.TaskRef) {
	g := t.Group(t.Job(ref.Job), ref.Step)
	g.SpeculateAtMS, g.Dirty = 0, true
	t.SpeculativeMaps = append(t.SpeculativeMaps, ref)
}

// Speculate looks at the maps whose time to do so has come.
func Speculate(t *txn.Tx) {
	for _, ref := range t.SpeculativeMaps {
		t.Enter(txn.Site{Phase: txn.PhaseSpeculate, Ref: ref})
		j := t.Job(ref.Job)
		if j == nil || j.State.Ended() || !maySpeculate(t, j, ref.Step) {
			continue
		}
		g := t.Group(j, ref.Step)
		lease.ClearSpeculationTimer(t, j, ref.Step, g) // a lease of this very entry may have set it
		if next := speculateItems(t, j, ref.Step, g); next > 0 && g.Waiting() == 0 {
			lease.SetSpeculationTimer(t, j, ref.Step, g, next)
		}
	}
	t.SpeculativeMaps = t.SpeculativeMaps[:0]
}

// maySpeculate reports whether a step is a running map with speculative execution. The job of the timer
// may have been purged in this entry, and its ID reused for another graph.
func maySpeculate(t *txn.Tx, j *job.Job, step uint32) bool {
	if int(step) >= len(j.Steps) || j.Plan.Steps[step].Plain() || j.Steps[step].State != record.TaskStarted {
		return false
	}
	return j.Plan.Steps[step].Opts.CopySlow || !t.Since(meta.VersionReusedIDs)
}

// speculateItems has slow items run a second time, and returns when to look again, 0 if the next lease decides.
func speculateItems(t *txn.Tx, j *job.Job, step uint32, g *job.Group) (next int64) {
	if 2*g.Ok < g.Total || g.Live > maxSpeculationItems || t.Result.More || t.Spent() {
		return t.Now + lease.MinSlowMS
	}
	slow := max(slowFactor*int64(g.SuccessMS/max(g.Ok, 1)), lease.MinSlowMS)
	retry := t.Now + max(slow/4, lease.MinSlowMS)
	t.Spend(int(g.Dead) / lease.DeadTasksPerCost)
	t.EachLive(j.ID, step, func(ref record.TaskRef, tk *job.Task) {
		t.Spend(txn.StepCost)
		if tk.State != record.TaskStarted || tk.Saves > 0 || tk.Speculative.Fence != (record.Fence{}) {
			return
		}
		if t.M.Session(tk.Session).Trial() == tk.Fence { // a copy could crash a second worker
			return
		}
		due := t.M.Session(tk.Session).Lease(tk.Fence).GrantedMS + slow
		if due <= t.Now {
			if speculateItem(t, j, ref, tk) {
				return
			}
			due = retry
		}
		if next == 0 || due < next {
			next = due
		}
	})
	return next
}

// speculateItem leases an item a second time, if a slot is free for it.
func speculateItem(t *txn.Tx, j *job.Job, ref record.TaskRef, tk *job.Task) bool {
	sp := &j.Plan.Steps[ref.Step]
	q := t.M.Names.Queues[sp.Queue]
	if q.Paused || j.State == record.JobPaused && t.Since(meta.VersionFamily) || t.M.Throttled(q, sp.Kind, tk.Part) {
		return false
	}
	g := t.M.ChooseForSpeculation(q, txn.LaneKind(j, sp.Kind), tk.Session)
	if g == nil {
		return false
	}
	tk.Speculative = job.Holder{Session: g.Session.ID, Fence: lease.NextFence(t)}
	t.MarkTask(j, ref, tk)
	lease.Create(t, j, ref, tk, tk.Speculative, g, t.M.PartitionByID(tk.Part))
	gr := lease.GrantOf(t, j, ref, tk)
	gr.Session, gr.Fence = tk.Speculative.Session, tk.Speculative.Fence
	t.Result.Grants = append(t.Result.Grants, gr)
	return true
}
