package kernel

import (
	"github.com/fanfold/fanfold/fsm/record"
)

// grantMax limits the grants of one entry. The rest follow in the next.
const grantMax = 2000

func (t *Tx) grantedEnough() bool {
	return t.granted() >= grantMax || t.Spent() || t.recovery.stopsGrants(t.granted())
}

func (t *Tx) grant(from *lane, head item, g *slotGroup) {
	t.grantTask(t.enterGrant(from, head), from, head, g)
	t.leaveGrant()
}

func (t *Tx) grantSome(q *Queue, from *lane, head item, g *slotGroup) {
	if j := t.enterGrant(from, head); !t.grantStretch(q, j, head, g) {
		t.grantTask(j, from, head, g)
	}
	t.leaveGrant()
}

func (t *Tx) beginChoice(q *Queue) { t.enter(site{phase: phaseChoose, n: uint64(q.ID)}) }

func (t *Tx) endChoice() { t.op.site = site{} }

func (t *Tx) upcomingFence() record.Fence { return record.Fence{Index: t.Index, Pos: t.pos} }

func (t *Tx) trialLengthMS(from *lane, head item) int64 {
	ms := t.Task(t.enterGrant(from, head), head.ref).suspicion.trialMS()
	t.op.site = site{}
	return ms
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
	l := &Lease{Ref: ref, Queue: sp.Queue, Kind: sp.kindOf(ref), Part: tk.Part}
	t.leaseBegan(sp, ref, tk, l)
	t.M.leased(g, h.Fence, l, part)
	t.keepLease(h.Session, h.Fence, l)
	t.meterStart(j, ref, 1)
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

// heldLease is a lease whose record is to be written.
type heldLease struct {
	*Lease
	session uint64
	fence   record.Fence
}

// keepLease writes a new or changed lease at the next commit, unless it has ended by then, as most
// have.
func (t *Tx) keepLease(session uint64, f record.Fence, l *Lease) {
	t.M.Did.KeysWritten++
	if !l.listed {
		l.listed = true
		t.leases = append(t.leases, heldLease{l, session, f})
	}
}

// dropLease ends a lease and frees its slot.
func (t *Tx) dropLease(s *Session, f record.Fence, l *Lease) {
	t.leaseOver(l)
	l.over = true
	if l.stored {
		t.Del(record.KeyLease(s.ID, f))
	}
	t.M.released(s, f, l)
}
