package worker

import (
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/stream"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

const (
	// slowFactor defines a slow item: one that has run for this many times the mean duration of the
	// map's successful attempts.
	slowFactor = 2
	// maxSpeculationItems is the most live items that a map can have and still be checked for slow
	// ones.
	maxSpeculationItems = 1_000
)

// FireSpeculation handles the timer that checks a map for slow items. It leaves the check to
// Speculate, after dispatch, because only then is it known which slots are spare.
func FireSpeculation(t *txn.Tx, ref record.TaskRef) {
	g := t.Group(t.Job(ref.Job), ref.Step)
	g.SpeculateAtMS, g.Dirty = 0, true
	t.SpeculativeMaps = append(t.SpeculativeMaps, ref)
}

// Speculate starts second attempts for the slow items of the maps whose timers have fired in this
// entry.
func Speculate(t *txn.Tx) {
	for _, ref := range t.SpeculativeMaps {
		t.Enter(txn.Site{Phase: txn.PhaseSpeculate, Ref: ref})
		j := t.Job(ref.Job)
		if j == nil || j.State.Ended() || !maySpeculate(t, j, ref.Step) {
			continue
		}
		g := t.Group(j, ref.Step)
		lease.ClearSpeculationTimer(t, j, ref.Step, g) // a grant in this entry may have set it again
		if next := speculateItems(t, j, ref.Step, g); next > 0 && g.Waiting() == 0 {
			lease.SetSpeculationTimer(t, j, ref.Step, g, next)
		}
	}
	t.SpeculativeMaps = t.SpeculativeMaps[:0]
}

// maySpeculate reports whether a step is a running map with speculative execution. It checks the
// graph again, because the job may have been purged since its timer fired, and its ID reused.
func maySpeculate(t *txn.Tx, j *job.Job, step uint32) bool {
	if int(step) >= len(j.Steps) || j.Plan.Steps[step].Plain() || j.Steps[step].State != record.TaskStarted {
		return false
	}
	return j.Plan.Steps[step].Opts.CopySlow || !t.Since(meta.VersionReusedIDs)
}

// speculateItems starts a second attempt for each slow item of a map, once half of its items have
// succeeded. It returns when to check again, or 0 if no check is needed before the map's next
// grant.
func speculateItems(t *txn.Tx, j *job.Job, step uint32, g *job.Group) (next int64) {
	tooEarly := 2*g.Ok < g.Total || g.Live > maxSpeculationItems
	if tooEarly || t.Result.More || t.Spent() {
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
		if stream.Appends(t, j, ref, tk.Fence) > 0 { // a second attempt would repeat its values
			return
		}
		// The item is suspected of crashing workers, so a second attempt could crash another one.
		if t.Env.Session(tk.Session).OnTrial(tk.Fence) {
			return
		}
		due := t.Env.Session(tk.Session).Lease(tk.Fence).GrantedMS + slow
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

// speculateItem leases an item to a second session, and reports whether it did. That needs a free
// slot, and no pause or limit may hold the item back.
func speculateItem(t *txn.Tx, j *job.Job, ref record.TaskRef, tk *job.Task) bool {
	sp := &j.Plan.Steps[ref.Step]
	q := t.Env.Names.Queues[sp.Queue]
	jobPaused := j.State == record.JobPaused && t.Since(meta.VersionFamily)
	paused := q.Paused || t.Env.State.DispatchStopped() || jobPaused
	if paused || t.Env.Throttled(q, sp.Kind, tk.Part) {
		return false
	}
	g := t.Env.ChooseForSpeculation(q, txn.LaneKind(j, sp.Kind), tk.Session)
	if g == nil {
		return false
	}
	tk.Speculative = job.AttemptOwner{Session: g.Session.ID, Fence: lease.NextFence(t)}
	t.MarkTask(j, ref, tk)
	lease.Create(t, j, ref, tk, tk.Speculative, g, t.Env.PartitionByID(tk.Part))
	noteTypes(t, j, ref, g.Session)
	gr := lease.GrantOf(t, j, ref, tk)
	gr.Session, gr.Fence = tk.Speculative.Session, tk.Speculative.Fence
	t.Result.Grants = append(t.Result.Grants, gr)
	return true
}
