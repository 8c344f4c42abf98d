package kernel

import (
	"cmp"
	"slices"

	"github.com/fanfold/fanfold/fsm/record"
)

// grantMax bounds the leases that one entry gives; what is left follows in the next.
const grantMax = 2000

// grantedEnough reports whether the rest of the grants follows in the next entry. Items of lists are read for them.
func (t *Tx) grantedEnough() bool {
	return t.granted() >= grantMax || t.Spent() || t.recovery.stopsGrants(t.granted())
}

// Look marks a queue in which a slot or a task has become free: match looks at it.
//
// It only narrows down where to look. match finds by itself what can be granted, from the state
// alone, so a replica that was restarted, and marks all queues, grants the same.
func (m *Machine) Look(q *Queue) {
	m.Did.Visits++
	m.again = append(m.again, q.ID)
	if !q.check {
		q.check = true
		i, _ := slices.BinarySearch(m.checks, q.ID)
		m.checks = slices.Insert(m.checks, i, q.ID)
	}
}

// match gives runnable tasks to free slots, in the entry that made them so. Before an entry no task
// waits that a free slot could run, except what grantMax left; so only queues in which something
// changed need a look. First the slots that belong to one queue are filled, then those that a worker's
// queues share, for these can take what the others cannot.
func (t *Tx) match() {
	t.wakeDue()
	m := t.M
	if t.trialWakeMS = 0; len(m.hosts)+len(m.trialQueues) > 0 {
		t.matchTrials()
	}
	if len(m.checks) == 0 {
		return
	}
	for m.again = m.again[:0]; ; m.again = m.again[:0] {
		own := t.matchOwn
		if m.taskLimits > 0 {
			own = t.matchJoint
		}
		if !own() || !t.matchShared() {
			t.Result.More = true
			return
		}
		if len(m.again) == 0 {
			break // a grant made no other task runnable
		}
	}
	for _, id := range m.checks {
		q := m.Names.Queues[id]
		q.check = false
		m.setWake(q, q.wakeMS)
		q.wakeMS = 0
	}
	m.checks = m.checks[:0]
}

// matchOwn fills the slots that belong to one queue, queue after queue. It returns false at the bound.
func (t *Tx) matchOwn() bool {
	for last := uint32(0); ; {
		i, found := slices.BinarySearch(t.M.checks, last+1)
		if !found && i == len(t.M.checks) {
			return true
		}
		last = t.M.checks[i]
		if !t.matchQueue(t.M.Names.Queues[last]) {
			return false
		}
	}
}

// matchQueue grants until no head of a lane has a session that could take it. It returns false at
// the bound.
func (t *Tx) matchQueue(q *Queue) bool {
	free := t.M.freeSlots(q)
	for len(free) > 0 {
		l, i, g := t.best(q, free)
		if l == nil {
			return true
		}
		if t.grantedEnough() {
			return false
		}
		if j := t.enterGrant(l, i); !t.grantStretch(q, j, i, g) {
			t.grantTask(j, l, i, g)
		}
		t.leaveGrant()
		if g.free() == 0 {
			free = slices.DeleteFunc(free, func(x *slotGroup) bool { return x == g })
		}
	}
	return true
}

// matchJoint does what matchOwn does when limits on tasks tie queues together: the oldest place of all
// queues goes first. Queue after queue, the first would take all that such a limit allows, for ever.
func (t *Tx) matchJoint() bool {
	m := t.M
	picks := make(map[uint32]pick)
	var ids []uint32 // that have, or had, a pick
	look := func(id uint32) {
		q := m.Names.Queues[id]
		l, i, g := t.best(q, m.freeSlots(q))
		if l == nil {
			delete(picks, id)
			return
		}
		if i, ok := slices.BinarySearch(ids, id); !ok {
			ids = slices.Insert(ids, i, id)
		}
		picks[id] = pick{lane: l, head: i, taker: g, rank: l.rank(i, q.Ageing())}
	}
	for _, id := range m.checks {
		look(id)
	}
	for {
		m.Did.Visits += len(ids)
		var best *pick
		for _, id := range ids {
			if p, ok := picks[id]; ok && (best == nil || p.before(best)) {
				best = &p
			}
		}
		if best == nil {
			return true
		}
		if t.Since(VersionQueueRules) {
			best = t.oldestWithShared(best)
		}
		if t.grantedEnough() {
			return false
		}
		l := best.lane
		kind, queue := m.Names.kindAt(l.kind), l.queue
		m.again = m.again[:0]
		t.grant(l, best.head, best.taker)
		look(queue)
		if space := m.Names.Queues[queue].Space; len(kind.limits) > 0 || space.full() { // what it allows may be taken now
			for _, id := range ids {
				if _, ok := picks[id]; ok && id != queue && (kind.waitsIn(id) || m.Names.Queues[id].Space == space) {
					look(id)
				}
			}
		}
		for _, id := range slices.Clone(m.again) {
			look(id)
		}
	}
}

// waitsIn reports whether tasks of the kind may wait in a queue.
func (k *Kind) waitsIn(queue uint32) bool {
	_, found := slices.BinarySearch(k.queues, queue)
	return found
}

// freeSlots lists the sessions with a free slot of the queue's own, by id. The slice is reused.
func (m *Machine) freeSlots(q *Queue) []*slotGroup {
	m.free = m.free[:0]
	m.Did.Visits += len(q.slots)
	for _, g := range q.slots {
		if g.s.Shared == 0 && g.free() > 0 {
			m.free = append(m.free, g)
		}
	}
	return m.free
}

// mostFree chooses the session: the most free slots, then the most room beyond them, if the queue's tasks may wait there, then the
// oldest. So no task waits in one worker for a slot that another has.
func mostFree(free []*slotGroup, kind uint32, ahead bool) *slotGroup {
	var best *slotGroup
	for _, g := range free {
		if g.takes(ahead) && g.s.offers(kind) && (best == nil || cmp.Or(cmp.Compare(g.idle(), best.idle()), cmp.Compare(g.free(), best.free())) > 0) {
			best = g
		}
	}
	return best
}

// takes reports whether a group with room may get a task of a queue, given Tx.ahead of that queue.
func (g *slotGroup) takes(ahead bool) bool { return ahead || g.s.Shared > 0 || g.idle() > 0 }

// grant leases the task at the head of a lane to a session.
func (t *Tx) grant(from *lane, head item, g *slotGroup) {
	t.grantTask(t.enterGrant(from, head), from, head, g)
	t.leaveGrant()
}

func (t *Tx) grantTask(j *Job, from *lane, head item, g *slotGroup) {
	t.Spend(grantCost)
	ref := head.ref
	sp := &j.Plan.Steps[ref.Step]
	var tk *Task
	var input []byte
	made := false
	if ref.Shard == GroupShard {
		if g := t.Group(j, ref.Step); g.Left > 0 {
			ref, tk = t.nextAgain(j, ref.Step, g)
		} else if ref, tk, input, made = t.nextShard(j, ref.Step, g); !made {
			return
		}
		t.pending(j, sp, -1)
	} else {
		tk = t.Task(j, ref)
		t.unqueue(j, ref, tk)
	}
	tk.set(ref, record.TaskStarted)
	tk.Session, tk.Fence, tk.copy = g.s.ID, t.nextFence(), holder{}
	t.mark(j, ref, tk)
	t.stepStarted(j, ref)
	t.M.features.JobGranted(t, j)
	t.lease(j, ref, tk, holder{tk.Session, tk.Fence}, g, from.part)
	t.watchSlow(j, ref.Step)
	gr := t.grantOf(j, ref, tk)
	gr.Input = input
	gr.large = input == nil && made
	if input == nil {
		gr.Input, gr.stored = t.input(j, ref)
	}
	t.Result.Grants = append(t.Result.Grants, gr)
}

// lease gives a session an attempt of a task.
func (t *Tx) lease(j *Job, ref record.TaskRef, tk *Task, h holder, g *slotGroup, part *partition) {
	sp := &j.Plan.Steps[ref.Step]
	q, kind := t.M.Names.Queues[sp.Queue], sp.kindOf(ref)
	l := &Lease{Ref: ref, Queue: q.ID, Kind: kind, Part: tk.Part}
	t.leaseBegan(sp, ref, tk, l)
	g.s.leases[h.Fence] = l
	t.M.leases++
	t.useSlot(g)
	t.keepLease(h.Session, h.Fence, l)
	q.Started++
	q.begun++
	t.meterStart(j, ref, 1)
	t.M.Names.TouchQueue(q)
	name := ""
	if part != nil {
		part.leased++
		name = part.Name
	}
	t.served(q, part)
	t.took(q, kind, name)
	t.M.State.Grants++
}

func (t *Tx) nextFence() record.Fence {
	t.pos++
	return record.Fence{Index: t.Index, Pos: t.pos - 1}
}

// stepStarted moves a map or fold step to STARTED with its first lease.
func (t *Tx) stepStarted(j *Job, ref record.TaskRef) {
	g := t.GroupOf(j, ref)
	if g == nil {
		return
	}
	g.Held++
	g.dirty = true
	if s := &j.Steps[ref.Step]; s.State == record.TaskPending {
		s.set(j.Ref(ref.Step), record.TaskStarted)
		j.touch(ref.Step)
	}
}

// grantOf describes a lease to the engine.
func (t *Tx) grantOf(j *Job, ref record.TaskRef, tk *Task) Grant {
	sp, m := &j.Plan.Steps[ref.Step], t.M
	return Grant{
		Session: tk.Session, Fence: tk.Fence, Task: ref,
		Kind: m.Names.Kinds[sp.kindOf(ref)].Name, Step: sp.Step.Name, Workflow: j.Plan.Graph.Name,
		Queue: m.Names.Queues[sp.Queue].Name, Attempt: tk.Attempts + 1, Crashes: tk.Crashes, TimeoutMS: sp.Opts.TimeoutMS, HeartbeatMS: sp.Opts.HeartbeatMS,
		Saved: tk.Saves > 0, Headers: j.Opts.GetHeaders(),
		Schedule: j.Opts.GetSchedule(), TickMS: j.Opts.GetTickMs(), Open: sp.Open, Undone: j.TimesUndone(t, ref.Step, sp.Step),
	}
}
