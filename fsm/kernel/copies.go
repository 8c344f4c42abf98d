package kernel

import "github.com/fanfold/fanfold/fsm/record"

// The last items of a map that take much longer than the others may have a second copy each (dag.Options.CopySlow): another attempt beside
// the one that runs. The first result of the two is the item's, and the other attempt is withdrawn. If one of them ends without a result, the
// item goes on with the other. So an item is one task, STARTED once, whoever works on it.
//
// Copies take only slots that nothing else can use, and count in all limits.

// holder is who has an attempt.
type holder struct {
	Session uint64 // 0: it is over
	Fence   record.Fence
}

const (
	// slowFactor is how many times the mean time of an item another one has to take.
	slowFactor = 2
	// slowLeastMS is how long it has to run at least, and how often is looked.
	slowLeastMS = 1_000
	// copiesAmong bounds the live items among which is looked.
	copiesAmong = 1_000
)

// watchSlow has a map looked at for slow items once all of its items were begun.
func (t *Tx) watchSlow(j *Job, step uint32) {
	if !j.Plan.Steps[step].Opts.CopySlow {
		return
	}
	if g := t.Group(j, step); g.lookMS == 0 && g.Waiting() == 0 {
		t.lookAgain(j, step, g, t.Now+slowLeastMS)
	}
}

func (t *Tx) lookAgain(j *Job, step uint32, g *Group, due int64) {
	g.lookMS, g.dirty = due, true
	t.SetTimer(due, record.DutyCopies, j.Ref(step))
}

func (t *Tx) lookNoMore(j *Job, step uint32, g *Group) {
	if g.lookMS > 0 {
		t.ClearTimer(g.lookMS, record.DutyCopies, j.Ref(step))
		g.lookMS, g.dirty = 0, true
	}
}

// FireCopies leaves the map to the end of the entry: only then is known which slots nobody else needs.
func (t *Tx) FireCopies(ref record.TaskRef) {
	g := t.Group(t.Job(ref.Job), ref.Step)
	g.lookMS, g.dirty = 0, true
	t.slow = append(t.slow, ref)
}

// copySlow looks at the maps whose time to do so has come.
func (t *Tx) copySlow() {
	for _, ref := range t.slow {
		t.enter(site{phase: phaseCopy, ref: ref})
		j := t.Job(ref.Job)
		if j == nil || j.State.Ended() || !t.mayCopy(j, ref.Step) {
			continue
		}
		g := t.Group(j, ref.Step)
		t.lookNoMore(j, ref.Step, g) // a lease of this very entry may have set it
		if next := t.copyItems(j, ref.Step, g); next > 0 && g.Waiting() == 0 {
			t.lookAgain(j, ref.Step, g, next)
		}
	}
	t.slow = t.slow[:0]
}

// mayCopy reports whether a step is a running map with speculative execution. The job of the timer
// may have been purged in this entry, and its ID reused for another graph.
func (t *Tx) mayCopy(j *Job, step uint32) bool {
	if int(step) >= len(j.Steps) || j.Plan.Steps[step].Plain() || j.Steps[step].State != record.TaskStarted {
		return false
	}
	return j.Plan.Steps[step].Opts.CopySlow || !t.Since(VersionReusedIDs)
}

// copyItems has slow items run a second time, and returns when to look again, 0 if the next lease decides.
func (t *Tx) copyItems(j *Job, step uint32, g *Group) (next int64) {
	if 2*g.Ok < g.Total || g.Live > copiesAmong || t.Result.More || t.Spent() {
		return t.Now + slowLeastMS
	}
	slow := max(slowFactor*int64(g.spentMS/max(g.Ok, 1)), slowLeastMS)
	retry := t.Now + max(slow/4, slowLeastMS)
	t.Spend(int(g.Dead) / DeadPerCost)
	t.eachLive(j.ID, step, func(ref record.TaskRef, tk *Task) {
		t.Spend(stepCost)
		if tk.State != record.TaskStarted || tk.Saves > 0 || tk.copy.Fence != (record.Fence{}) {
			return
		}
		if t.M.sessions[tk.Session].host.trial == tk.Fence { // a copy could crash a second worker
			return
		}
		due := t.M.sessions[tk.Session].leases[tk.Fence].GrantedMS + slow
		if due <= t.Now {
			if t.copyItem(j, ref, tk) {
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

// copyItem leases an item a second time, if a slot is free for it.
func (t *Tx) copyItem(j *Job, ref record.TaskRef, tk *Task) bool {
	sp := &j.Plan.Steps[ref.Step]
	q, k, part := t.M.Names.Queues[sp.Queue], t.M.Names.Kinds[sp.kind], t.M.partName(tk.Part)
	if q.Paused || j.State == record.JobPaused && t.Since(VersionFamily) || t.M.whole(q, k).yes || t.M.narrow(q, k, part).yes {
		return false
	}
	g := t.copyTaker(q, j.laneKind(sp.kind), tk.Session)
	if g == nil {
		return false
	}
	tk.copy = holder{g.s.ID, t.nextFence()}
	t.mark(j, ref, tk)
	t.lease(j, ref, tk, tk.copy, g, t.M.parts[tk.Part])
	gr := t.grantOf(j, ref, tk)
	gr.Session, gr.Fence = tk.copy.Session, tk.copy.Fence
	t.Result.Grants = append(t.Result.Grants, gr)
	return true
}

// copyTaker chooses the session with the most idle slots, then the oldest. What makes an item slow is often its worker: that one gets the
// copy only if there is no other.
func (t *Tx) copyTaker(q *Queue, kind uint32, has uint64) *slotGroup {
	var best, same *slotGroup
	others, most := false, uint32(0)
	t.M.Did.Visits += len(q.slots)
	idle := func(g *slotGroup) uint32 {
		if g.s.Shared > 0 || g.free() == 0 {
			return g.s.freeShared()
		}
		return g.idle()
	}
	for _, g := range q.slots {
		switch {
		case !g.s.offers(kind):
		case g.s.ID == has:
			same = g
		default:
			others = true
			if n := idle(g); n > most {
				best, most = g, n
			}
		}
	}
	if !others && same != nil && idle(same) > 0 {
		return same
	}
	return best
}

// outlived reports whether an item goes on although its attempt f has just ended without a result: it has another.
func (t *Tx) outlived(j *Job, ref record.TaskRef, tk *Task, f record.Fence) bool {
	if tk.copy.Session == 0 {
		return false
	}
	if f == tk.Fence {
		tk.Session, tk.Fence, tk.copy = tk.copy.Session, tk.copy.Fence, holder{}
		t.watchSlow(j, ref.Step)
	} else {
		tk.copy.Session = 0
	}
	t.mark(j, ref, tk)
	return true
}

// only makes an attempt the only one of its item. Its lease may be over.
func (t *Tx) only(ref record.TaskRef, tk *Task, f record.Fence) {
	if tk.copy.Session == 0 {
		return
	}
	other := tk.copy
	if f == other.Fence {
		other = holder{tk.Session, tk.Fence}
		tk.Session, tk.Fence = tk.copy.Session, f
	}
	tk.copy.Session, tk.dirty = 0, true
	s := t.M.sessions[other.Session]
	l := s.leases[other.Fence]
	t.keepAttempt(ref, tk, s, other.Fence, l, EndCanceled, nil)
	t.withdraw(ref, other.Fence, s, l, causeCanceled, "another attempt of the same item was first")
}
