package kernel

import (
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/record"
)

// CancelLive trusts a job's records: given a wrong one it panics, or lets a shared counter wrap.
// The teardown of a damaged job trusts the leases and lanes instead, and removes what is really
// there. Timers and lane entries that no record points to cannot be found without reading them
// all. They are dropped when their turn comes (outlivesQuarantine, enterGrant).

// lanePlace is where a task or a group is in its lane.
type lanePlace struct {
	queue, kind uint32
	part        uint64
	prio        uint8
	seq         uint64
}

func (p lanePlace) key(shard uint64) []byte {
	return record.KeyRunnable(p.queue, p.kind, p.part, p.prio, p.seq, shard)
}

func (j *Job) placeOf(ref record.TaskRef, seq, part uint64, sus suspicion) lanePlace {
	sp := &j.Plan.Steps[ref.Step]
	return lanePlace{sp.Queue, j.laneKind(sp.kindOf(ref)) | sus.lane(), part, j.Priority(sp), seq}
}

// activeGroup returns the group of a map or fold that is under way, or nil.
func (t *Tx) activeGroup(j *Job, step uint32) *Group {
	if s := j.Steps[step].State; s != record.TaskPending && s != record.TaskStarted {
		return nil
	}
	return t.GroupOf(j, j.Ref(step))
}

// eachUnfinished calls f for the unfinished tasks of a step, with their sequence number.
func (t *Tx) eachUnfinished(j *Job, step uint32, f func(ref record.TaskRef, tk *Task, seq uint64)) {
	if s := &j.Steps[step]; j.Plan.Steps[step].Plain() && !s.State.Ended() {
		f(j.Ref(step), &s.Task, s.Seq)
	} else if g := t.activeGroup(j, step); g != nil {
		t.eachLive(j.ID, step, func(ref record.TaskRef, tk *Task) { f(ref, tk, g.Seq) })
	}
}

// intact reports whether the records of an unfinished job agree with each other, and with its
// leases, lane entries and retry timers.
func (t *Tx) intact(j *Job) bool {
	leases := t.leasesOf(j.ID)
	ok, started, left := true, 0, uint32(0)
	for i := range uint32(len(j.Steps)) {
		s, live, waiting := &j.Steps[i], uint32(0), uint32(0)
		t.eachUnfinished(j, i, func(ref record.TaskRef, tk *Task, seq uint64) {
			live++
			switch tk.State {
			case record.TaskPending:
				ok = ok && (j.State == record.JobPaused || t.Get(j.placeOf(ref, seq, tk.Part, tk.suspicion).key(ref.Shard)) != nil)
			case record.TaskRetry:
				ok = ok && t.Get(record.KeyTimer(tk.Due, record.DutyTask, ref)) != nil
			case record.TaskStarted:
				for _, h := range []holder{{tk.Session, tk.Fence}, tk.copy} {
					if l := t.M.leaseAt(h.Session, h.Fence, ref); l != nil && !l.Revoked {
						started++
					} else if h != tk.copy {
						ok = false
					}
				}
			}
		})
		if g := t.activeGroup(j, i); g != nil {
			ref := record.TaskRef{Job: j.ID, Step: i, Shard: GroupShard}
			ok = ok && g.Live == live && g.Next <= g.Limit && g.Queued == (t.Get(j.placeOf(ref, g.Seq, g.Part, 0).key(GroupShard)) != nil)
		}
		for _, d := range j.Plan.Graph.Dependencies(dag.StepID(i)) {
			if !Done(j.Steps[d].State) {
				waiting++
			}
		}
		if !Done(s.State) {
			left++
		}
		ok = ok && waiting == s.Waiting
	}
	return ok && started == len(leases) && left == j.Left
}

// leasesOf returns the holders of a job's leases that are not revoked, in the order of the fences.
func (t *Tx) leasesOf(id record.JobID) (all []holder) {
	t.loosenAll(func(x *stretch) bool { return x.ref.Job == id })
	for _, s := range t.M.sessions { // Order-independent: sorted below.
		for f, l := range s.leases { // Order-independent: sorted below.
			if l.Ref.Job == id && !l.Revoked {
				all = append(all, holder{s.ID, f})
			}
		}
	}
	slices.SortFunc(all, func(a, b holder) int { return a.Fence.Compare(b.Fence) })
	return all
}

// revokeAll revokes every lease of a job. With j it records the attempts, from which compensation
// learns that their tasks may have had an effect.
func (t *Tx) revokeAll(id record.JobID, j *Job) {
	for _, h := range t.leasesOf(id) {
		s := t.M.sessions[h.Session]
		l := s.leases[h.Fence]
		if j != nil {
			if tk := t.Task(j, l.Ref); tk != nil {
				t.keepAttempt(l.Ref, tk, s, h.Fence, l, EndCanceled, nil)
				t.mark(j, l.Ref, tk)
			}
		}
		t.withdraw(l.Ref, h.Fence, s, l, causeFailed, reasonQuarantined)
	}
}

// tearDown takes every task of a damaged job out of work.
func (t *Tx) tearDown(j *Job) {
	if t.runs(j.ID, partLeases) {
		t.revokeAll(j.ID, j)
	}
	if t.runs(j.ID, partWaits) {
		for i := range j.Steps {
			if s := &j.Steps[i]; s.State == record.TaskWaiting {
				t.stopWaiting(j, j.Ref(uint32(i)), &s.Task)
			}
		}
	}
	if t.runs(j.ID, partTeardown) {
		for i := range j.Steps {
			t.tearDownStep(j, uint32(i))
		}
		t.dropStart(j)
	}
	for i := range j.Steps {
		j.Steps[i].abandon()
		j.touch(uint32(i))
	}
}

func (t *Tx) tearDownStep(j *Job, step uint32) {
	t.dropDelay(j, step)
	g := t.activeGroup(j, step)
	t.eachUnfinished(j, step, func(ref record.TaskRef, tk *Task, seq uint64) {
		t.dropRunnable(j.placeOf(ref, seq, tk.Part, tk.suspicion), ref)
		if tk.Due > 0 {
			t.ClearTimer(tk.Due, record.DutyTask, ref)
			t.ClearTimer(tk.Due, record.DutyQueueWait, ref)
		}
		tk.abandon()
		t.mark(j, ref, tk)
	})
	if g == nil {
		return
	}
	ref := record.TaskRef{Job: j.ID, Step: step, Shard: GroupShard}
	t.dropRunnable(j.placeOf(ref, g.Seq, g.Part, 0), ref)
	t.lookNoMore(j, step, g)
	if sp := &j.Plan.Steps[step]; g.Next <= g.Limit {
		t.pending(j, sp, -int64(min(g.Waiting(), t.M.Names.Queues[sp.Queue].Pending)))
	}
	g.Live, g.Held, g.Retry, g.Queued, g.dirty = 0, 0, 0, false, true
}

// abandon ends a task from any state.
func (tk *Task) abandon() {
	if !tk.State.Ended() {
		tk.State = leftover(tk.State, causeFailed)
	}
	tk.suspicion = 0
	tk.Session, tk.copy.Session, tk.Part, tk.Due, tk.dirty = 0, 0, 0, 0, true
}

// dropRunnable removes a task or a group from a lane if it is there. Its job may be gone.
func (t *Tx) dropRunnable(at lanePlace, ref record.TaskRef) {
	key := at.key(ref.Shard)
	if stored, ok := record.ParseRef(t.Get(key)); !ok || stored != ref {
		return
	}
	t.Del(key)
	q, p := t.M.Names.Queues[at.queue], t.M.parts[at.part]
	l := t.M.class(q, at.kind, at.prio).lane(p)
	l.w.remove(item{a: uint64(at.prio), b: at.seq, ref: ref})
	l.touch()
	if p != nil {
		if p.waiting > 0 {
			t.M.waitsNoMore(p)
		}
		t.M.settle(l)
	}
	if ref.Shard != GroupShard && q.Pending > 0 {
		q.Pending--
	}
	t.M.Names.TouchQueue(q)
	if q.exact > 0 {
		if j := t.Job(ref.Job); j != nil && int(ref.Step) < len(j.Steps) {
			t.exactWaits(j, q, &j.Plan.Steps[ref.Step], at.kind, -1)
		}
	}
}
