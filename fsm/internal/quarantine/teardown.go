package quarantine

import (
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/uncertaineffect"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// workflow.CancelUnfinished trusts a job's records: given a wrong one it panics, or lets a shared
// counter wrap. The teardown of a damaged job trusts the leases and lanes instead, and removes what
// is really there. Timers and lane entries that no record points to cannot be found without a full
// scan, so they are dropped when they come up (IsStaleTimer, txn.Tx.EnterGrant).

// activeGroup returns the group of a map or fold that is PENDING or STARTED, or nil.
func activeGroup(t *txn.Tx, j *job.Job, step uint32) *job.Group {
	if s := j.Steps[step].State; s != record.TaskPending && s != record.TaskStarted {
		return nil
	}
	return t.GroupOf(j, j.Ref(step))
}

// eachUnfinished calls f for the unfinished tasks of a step, with their sequence number.
func eachUnfinished(t *txn.Tx, j *job.Job, step uint32, f func(ref record.TaskRef, tk *job.Task, seq uint64)) {
	if s := &j.Steps[step]; j.Plan.Steps[step].Plain() && !s.State.Ended() {
		f(j.Ref(step), &s.Task, s.Seq)
	} else if g := activeGroup(t, j, step); g != nil {
		t.EachLive(j.ID, step, func(ref record.TaskRef, tk *job.Task) { f(ref, tk, tk.ItemSeq(g.Seq)) })
	}
}

// recordsIntact reports whether the records of an unfinished job agree with each other, and with
// its leases, lane entries and retry timers.
func recordsIntact(t *txn.Tx, j *job.Job) bool {
	leases := leasesOf(t, j.ID)
	ok, started, left := true, 0, uint32(0)
	for i := range uint32(len(j.Steps)) {
		s, live, waiting := &j.Steps[i], uint32(0), uint32(0)
		eachUnfinished(t, j, i, func(ref record.TaskRef, tk *job.Task, seq uint64) {
			live++
			switch tk.State {
			case record.TaskPending:
				ok = ok && (j.State == record.JobPaused || t.Get(txn.PositionOf(j, ref, seq, tk.Part, tk.Suspicion).Key(ref.Shard)) != nil)
			case record.TaskRetry:
				ok = ok && t.Get(record.KeyTimer(tk.Due, record.TimerBackoff, ref)) != nil
			case record.TaskStarted:
				for _, h := range []job.AttemptOwner{{Session: tk.Session, Fence: tk.Fence}, tk.Speculative} {
					if l := t.Env.LeaseAt(h.Session, h.Fence, ref); l != nil && !l.Revoked {
						started++
					} else if h != tk.Speculative {
						ok = false
					}
				}
			}
		})
		if g := activeGroup(t, j, i); g != nil {
			ref := record.TaskRef{Job: j.ID, Step: i, Shard: meta.GroupShard}
			isInLane := func() bool {
				return t.Get(txn.PositionOf(j, ref, g.Seq, g.Part, 0).Key(meta.GroupShard)) != nil
			}
			countsAgree := g.Live == live && g.Next <= g.Limit
			ok = ok && countsAgree && g.Queued == isInLane()
		}
		for _, d := range j.Plan.Graph.Dependencies(dag.StepID(i)) {
			if !job.IsDone(j.Steps[d].State) {
				waiting++
			}
		}
		if !job.IsDone(s.State) {
			left++
		}
		ok = ok && waiting == s.Waiting
	}
	return ok && started == len(leases) && left == j.Left
}

// leasesOf returns a job's leases that are not revoked, in the order of their fencing tokens.
func leasesOf(t *txn.Tx, id record.JobID) []dispatch.HeldLease {
	t.SplitRanges(func(x *txn.LeaseRange) bool { return x.Ref.Job == id })
	return t.Env.ActiveLeases(id)
}

// revokeAll revokes every lease of a job. If j is not nil, it also records the attempts, from which
// compensation learns that their tasks may have had an effect.
func revokeAll(t *txn.Tx, id record.JobID, j *job.Job) {
	for _, h := range leasesOf(t, id) {
		s, l := h.Session, h.Lease
		if j != nil {
			if tk := t.Task(j, l.Ref); tk != nil {
				lease.RecordAttempt(t, l.Ref, tk, s, h.Fence, l, job.EndCanceled, nil)
				t.MarkTask(j, l.Ref, tk)
			}
		}
		lease.Revoke(t, l.Ref, h.Fence, s, l, job.CauseFailed, job.ReasonQuarantined)
	}
}

// tearDown ends every task of a damaged job, and removes its leases, waits, lane entries and
// timers.
func tearDown(t *txn.Tx, j *job.Job) {
	if t.BeginQuarantinePart(j.ID, partLeases) {
		revokeAll(t, j.ID, j)
	}
	if t.BeginQuarantinePart(j.ID, partWaits) {
		for i := range j.Steps {
			if s := &j.Steps[i]; s.State == record.TaskWaiting {
				lease.StopWaiting(t, j, j.Ref(uint32(i)), &s.Task)
			}
		}
	}
	if t.BeginQuarantinePart(j.ID, partTeardown) {
		for i := range j.Steps {
			tearDownStep(t, j, uint32(i))
		}
		workflow.ClearStartTimer(t, j)
	}
	for i := range j.Steps {
		j.Steps[i].Abandon()
		j.Touch(uint32(i))
	}
}

func tearDownStep(t *txn.Tx, j *job.Job, step uint32) {
	workflow.DropDelay(t, j, step)
	g := activeGroup(t, j, step)
	eachUnfinished(t, j, step, func(ref record.TaskRef, tk *job.Task, seq uint64) {
		dropRunnable(t, txn.PositionOf(j, ref, seq, tk.Part, tk.Suspicion), ref)
		if tk.Due > 0 {
			t.ClearTimer(tk.Due, record.TimerBackoff, ref)
			t.ClearTimer(tk.Due, record.TimerQueueTimeout, ref)
		}
		uncertaineffect.Stopped(t, j, ref, tk)
		tk.Abandon()
		t.MarkTask(j, ref, tk)
	})
	if g == nil {
		return
	}
	ref := record.TaskRef{Job: j.ID, Step: step, Shard: meta.GroupShard}
	dropRunnable(t, txn.PositionOf(j, ref, g.Seq, g.Part, 0), ref)
	lease.ClearSpeculationTimer(t, j, step, g)
	if sp := &j.Plan.Steps[step]; g.Next <= g.Limit {
		lease.AddPending(t, j, sp, -int64(min(g.Waiting(), t.Env.Names.Queues[sp.Queue].Pending)))
	}
	g.Live, g.Held, g.Retry, g.Queued, g.Dirty = 0, 0, 0, false, true
}

// dropRunnable removes a task or a group from a lane if it is there. Its job need not exist.
func dropRunnable(t *txn.Tx, at dispatch.LanePosition, ref record.TaskRef) {
	key := at.Key(ref.Shard)
	value := t.Get(key)
	if stored, ok := record.ParseRef(value); !ok || stored != ref {
		return
	}
	at.Kept = dispatch.KeptPlaceIn(value)
	if at.IsKept() {
		t.Del(at.KeptKey(ref))
	}
	t.Del(key)
	t.Env.DequeueDamaged(at, ref)
	if q := t.Env.Names.Queues[at.Queue]; q.NoPrefetchCount() > 0 {
		if j := t.Job(ref.Job); j != nil && int(ref.Step) < len(j.Steps) {
			t.Env.CountForPrefetch(q, at.Kind, j.MustStartAtGrant(&j.Plan.Steps[ref.Step]), -1)
		}
	}
}
