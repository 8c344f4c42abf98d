package invariant

import (
	"bytes"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// checkJobRecords checks a job's records against each other, and collects the keys and counts that
// they imply. An unfinished job must be able to make progress, or be paused or held back.
func (c *Checker) checkJobRecords(j *job.Job) {
	m := c.Env
	p := m.PlanOf(m.Disk, j.Graph, j.Namespace)
	g := p.Graph
	j.Plan, j.PinID = p, txn.PinIDOf(&m.Names, j)
	c.pinned[j.PinID]++
	c.Refs[j.Graph]++
	c.checkUsage(j, p.Steps[0].Queue)
	c.checkTimeouts(j)
	// startDue means that the start timer is due, and the budget has left it to the next entry.
	startDue := false
	if j.State.Ended() {
		c.Timers[string(record.KeyTimer(j.PurgeMS, record.TimerPurgeJob, record.TaskRef{Job: j.ID}))] = true
	} else {
		job.EachKind(g, func(name, _ string) { c.liveSteps[m.Names.KindIDs[[2]string{j.Namespace, name}]]++ })
		if at := (record.TaskRef{Job: j.ID}); j.ByWall {
			c.Timers[string(c.WallKey(j.NotBefore, record.TimerStartJob, at))] = true
		} else if j.NotBefore > m.State.NowMS {
			c.Timers[string(record.KeyTimer(j.NotBefore, record.TimerStartJob, at))] = true
		} else if k := record.KeyTimer(j.NotBefore, record.TimerStartJob, at); m.Disk.Get(k) != nil {
			c.optionalTimers[string(k)], startDue = true, true
		}
	}
	left, progresses := uint32(0), j.ByWall || j.NotBefore > m.State.NowMS
	held := c.checkFeaturesOf(j)
	progresses = held || c.deferred[j.ID] || startDue || progresses || j.State == record.JobPaused
	if has := m.Disk.Get(record.KeyData(j.ID, record.PartHalt)) != nil; has != j.HasPauseRecord || (!has && j.State == record.JobPaused) {
		c.Bad("job %s is %s, has a halt: %v, and says %v", j.ID, j.State, has, j.HasPauseRecord)
	}
	for i := range j.Steps {
		s, sp, ref := &j.Steps[i], &p.Steps[i], j.Ref(uint32(i))
		if !job.IsDone(s.State) {
			left++
		}
		var waits uint32
		for _, d := range g.Dependencies(dag.StepID(i)) {
			if !job.IsDone(j.Steps[d].State) {
				waits++
			}
		}
		if !j.State.Ended() && waits != s.Waiting {
			c.Bad("step %s waits for %d steps and says %d", ref, waits, s.Waiting)
		}
		if j.State.Ended() && !s.State.Ended() {
			c.Bad("job %s is %s and its step %d %s", j.ID, j.State, i, s.State)
		}
		if k := j.DelayKey(uint32(i)); j.Delayed(uint32(i)) && (!progresses || m.Disk.Get(k) != nil) {
			c.Timers[string(k)], progresses = true, true
		}
		if sp.Plain() {
			progresses = c.checkTask(j, sp, ref, &s.Task, s.Seq) || progresses
		} else {
			progresses = c.checkGroup(j, sp, ref, s) || progresses
		}
	}
	c.checkCheckpoints(j)
	// A job that ends early marks its remaining steps SKIPPED without updating Left.
	if left != j.Left && (!j.State.Ended() || j.State == record.JobSuccess) {
		c.Bad("job %s has %d steps left and says %d", j.ID, left, j.Left)
	}
	if !j.State.Ended() && (!progresses || (left == 0 && !held && !c.deferred[j.ID] && j.State != record.JobPaused)) {
		c.Bad("job %s is %s with nothing runnable, leased or due (law 7)", j.ID, j.State)
	}
}

// checkTimeouts collects the timers of a job's run timeout and start deadline.
func (c *Checker) checkTimeouts(j *job.Job) {
	at := record.TaskRef{Job: j.ID}
	if j.State.Ended() {
		if j.DeadlineMS != 0 {
			c.Bad("job %s has ended and is still limited to %d", j.ID, j.DeadlineMS)
		}
		return
	}
	if j.DeadlineMS > 0 {
		c.Timers[string(record.KeyTimer(j.DeadlineMS, record.TimerJobTimeout, at))] = true
	}
	by, byWall := j.StartBy()
	now, key := c.Env.State.NowMS, record.KeyTimer(by, record.TimerStartDeadline, at)
	if byWall {
		now, key = c.Env.State.Wall(), c.WallKey(by, record.TimerStartDeadline, at)
	}
	switch {
	case by > now && (!byWall || c.Env.State.Version < meta.VersionTwoClocks):
		c.Timers[string(key)] = true
	// The timer may be overdue because of txn.MaxTimersPerEntry, or may have fired before the wall
	// clock was set back.
	case by > 0:
		c.optionalTimers[string(key)] = true
	}
}

// checkTask checks one task, and reports whether it can make progress: whether it is PENDING,
// RETRY, WAITING or STARTED.
func (c *Checker) checkTask(j *job.Job, sp *job.StepPlan, ref record.TaskRef, tk *job.Task, seq uint64) (progresses bool) {
	c.checkAttempts(ref, tk)
	if tk.Saves > 0 {
		c.checkpoints[ref] = checkpointCount{tk.Saves, tk.SavedBytes}
	}
	switch tk.State {
	case record.TaskPending:
		if j.State == record.JobPaused {
			break
		}
		c.expectRunnable(j, sp, txn.LaneKind(j, sp.KindOf(ref))|tk.Suspicion.LaneBit(), ref, seq, tk.Part)
		c.pending[sp.Queue]++
		c.checkQueueTimeout(sp, ref, tk)
	case record.TaskRetry:
		c.Timers[string(record.KeyTimer(tk.Due, record.TimerBackoff, ref))] = true
		if limit := max(job.MaxAttempts(c.Env.Disk, ref, sp.Step), uint32(tk.RaisedLimit)); tk.Attempts >= limit {
			c.Bad("task %s is in RETRY with %d of %d attempts (law 6)", ref, tk.Attempts, limit)
		}
	case record.TaskWaiting:
		if tk.Due > 0 {
			c.Timers[string(record.KeyTimer(tk.Due, record.TimerSignalTimeout, ref))] = true
		}
	case record.TaskStarted:
		if l := c.Env.LeaseAt(tk.Session, tk.Fence, ref); l == nil || l.Revoked {
			c.Bad("task %s is STARTED without a lease %s of session %d", ref, tk.Fence, tk.Session)
		}
		c.leases[ref.String()+tk.Fence.String()] = true
		if h := tk.Speculative; h.Session > 0 {
			if l := c.Env.LeaseAt(h.Session, h.Fence, ref); l == nil || l.Revoked || h.Fence == tk.Fence {
				c.Bad("task %s has a copy without a lease %s of session %d", ref, h.Fence, h.Session)
			}
			c.leases[ref.String()+h.Fence.String()] = true
		}
	default:
		if tk.Session != 0 || tk.Speculative.Session != 0 {
			c.Bad("task %s is %s and has session %d, and %d for its copy", ref, tk.State, tk.Session, tk.Speculative.Session)
		}
		return false
	}
	return true
}

// checkGroup checks the counters and tasks of a map or fold, and reports whether it can make
// progress.
func (c *Checker) checkGroup(j *job.Job, sp *job.StepPlan, ref record.TaskRef, s *job.Step) (progresses bool) {
	b := c.Env.Disk.Get(record.KeyGroup(j.ID, ref.Step))
	if b == nil {
		return false
	}
	g := job.DecodeGroup(b)
	if g.SpeculateAtMS > 0 {
		c.Timers[string(record.KeyTimer(g.SpeculateAtMS, record.TimerSpeculation, ref))] = true
	}
	var live, held, retry uint32
	var dead uint64
	prefix := job.KeyStepPart(j.ID, record.PartTask, ref.Step)
	c.Env.Disk.Scan(prefix, record.PrefixEnd(prefix), func(k, b []byte) bool {
		r, tk := record.ParseTaskPart(k), job.DecodeTask(append([]byte(nil), b...))
		if j.ResultOf(c.Env.Disk, r) != nil {
			c.Bad("task %s is done and has a record", r)
		}
		switch tk.State {
		case record.TaskStarted:
			held++
		case record.TaskRetry:
			retry++
		case record.TaskDead:
			dead++
		}
		if !tk.State.Ended() {
			live++
		}
		progresses = c.checkTask(j, sp, r, tk, tk.ItemSeq(g.Seq)) || progresses
		return true
	})
	if live != g.Live || held != g.Held || retry != g.Retry {
		c.Bad("group %s has %d live, %d leased, %d retrying and says %d, %d, %d", ref, live, held, retry, g.Live, g.Held, g.Retry)
	}
	if active := s.State == record.TaskPending || s.State == record.TaskStarted; active && j.State != record.JobPaused {
		c.pending[sp.Queue] += g.Waiting()
		if g.Queued {
			progresses = true
			r := ref
			r.Shard = meta.GroupShard
			c.expectRunnable(j, sp, txn.LaneKind(j, sp.Kind), r, g.Seq, g.Part)
		}
		if want := g.Waiting() > 0 && g.Live < g.MaxParallel(sp); want != g.Queued {
			c.Bad("group %s queued: %v, should be %v", ref, g.Queued, want)
		}
	} else if g.Queued {
		c.Bad("group %s is queued and its step %s", ref, s.State)
	}
	if s.State == record.TaskSuccess && sp.Step.Kind == dag.StepMap && g.Ok+g.Dead != g.Total && !sp.HasEnough(g) {
		c.Bad("map %s is done with %d and %d of %d items (law 5)", ref, g.Ok, g.Dead, g.Total)
	}
	return progresses
}

// checkAttempts checks that a task's stored attempts are exactly those that job.AttemptKept names.
func (c *Checker) checkAttempts(ref record.TaskRef, tk *job.Task) {
	want := uint32(0)
	for n := uint32(1); n <= tk.Tries; n++ {
		if job.AttemptKept(n, tk.Tries) {
			want++
		}
	}
	c.Env.Disk.Scan(record.KeyAttempts(ref), record.PrefixEnd(record.KeyAttempts(ref)), func(k, _ []byte) bool {
		if _, n := record.ParseAttempt(k); n != job.StepErrorNumber {
			if !job.AttemptKept(n, tk.Tries) {
				c.Bad("attempt %d of task %s is kept, of %d", n, ref, tk.Tries)
			}
			want--
		}
		return true
	})
	if want != 0 {
		c.Bad("task %s lacks %d of its %d attempts", ref, int32(want), tk.Tries)
	}
}

// checkQueueTimeout checks that a PENDING task has a queue timeout exactly if it needs one.
func (c *Checker) checkQueueTimeout(sp *job.StepPlan, ref record.TaskRef, tk *job.Task) {
	limited := (sp.Opts.QueueWaitMS > 0 && sp.Plain() && tk.Fence == (record.Fence{})) || tk.Suspicion.Level() == job.AwaitsTrial
	if limited != (tk.Due > 0) && (limited || sp.RetryExpiry(tk) == 0) { // a retry queued before VersionQueueRules has no timer
		c.Bad("task %s is PENDING, its wait limited: %v, until %d", ref, limited, tk.Due)
	}
	if tk.Due > 0 {
		c.Timers[string(record.KeyTimer(tk.Due, record.TimerQueueTimeout, ref))] = true
	}
}

// expectRunnable collects the lane entry that a PENDING task or a queued group implies, and checks
// that its partition exists.
func (c *Checker) expectRunnable(j *job.Job, sp *job.StepPlan, kind uint32, ref record.TaskRef, seq, part uint64) {
	c.runnable[string(record.KeyRunnable(sp.Queue, kind, part, j.Priority(sp), seq, ref.Shard))] = true
	at := txn.PositionOf(j, ref, seq, part, 0)
	at.Kind = kind
	if at.IsKept() {
		c.runnable[string(at.KeptKey(ref))] = true
	}
	c.waitingByPartition[part]++
	if j.MustStartAtGrant(sp) {
		c.noPrefetch[sp.Queue]++
	}
	if c.Env.HasLimits(sp.Queue, kind) {
		c.limited[sp.Queue] = true
	}
	if p := c.Env.PartitionByID(part); part != 0 && (p == nil || p.Queue != sp.Queue) {
		c.Bad("task %s waits in partition %d of queue %d, which is not there", ref, part, sp.Queue)
	}
}

// checkpointCount is the number of slots and bytes that a task has saved, according to its record.
type checkpointCount struct {
	slots uint32
	bytes uint64
}

// checkCheckpoints compares a job's stored checkpoints with the counts in c.checkpoints, and clears
// those.
func (c *Checker) checkCheckpoints(j *job.Job) {
	prefix := record.KeyData(j.ID, record.PartSaved)
	c.Env.Disk.Scan(prefix, record.PrefixEnd(prefix), func(k, b []byte) bool {
		ref := record.ParseTaskPart(k)
		want, ok := c.checkpoints[ref]
		slot := record.BigEndian.Uint32(k[30:])
		size := job.DecodeCheckpoint(bytes.Clone(b)).Size()
		if !ok || slot >= want.slots || size > want.bytes {
			c.Bad("task %s has something in slot %d and says %d slots with %d bytes left", ref, slot, want.slots, want.bytes)
		}
		want.bytes -= size
		if slot == want.slots-1 {
			want.slots = 0 // marks that the last slot exists
		}
		c.checkpoints[ref] = want
		return true
	})
	for ref, want := range c.checkpoints {
		if want.bytes != 0 || want.slots != 0 {
			c.Bad("task %s has saved %d bytes less than it says (last slot %d)", ref, want.bytes, want.slots)
		}
	}
	clear(c.checkpoints)
}
