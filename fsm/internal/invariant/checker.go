package invariant

import (
	"errors"
	"fmt"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/record"
)

// Run checks everything. checkFeaturesOf and checkFeatures add the invariants of features.
func (c *Checker) Run(m *txn.Env, checkJob func(*job.Job) (held bool), checkFeatures func()) (err error) {
	defer record.Catch(&err)
	*c = Checker{
		M: m, checkFeaturesOf: checkJob, runnable: make(map[string]bool), Timers: make(map[string]bool), leases: make(map[string]bool),
		Tallies: make(map[uint32]*dispatch.Queue), ended: make(map[string]bool),
		optionalTimers: make(map[string]bool), deferred: make(map[record.JobID]bool),
		pending: make(map[uint32]uint64), started: make(map[uint32]uint64), liveSteps: make(map[uint32]uint64), Refs: make(map[record.GraphHash]uint64),
		checkpoints: make(map[record.TaskRef]checkpointCount),
		waiting:     make(map[uint64]uint64), leased: make(map[uint64]uint64), noPrefetch: make(map[uint32]uint64), pinned: make(map[uint32]uint64), limited: make(map[uint32]bool),
	}
	c.findDeferred()
	for k := range m.Disk.ScanTag(record.TagJob) {
		c.checkJobRecords(job.ReadJob(m.Disk, record.ParseJobKey(k)))
	}
	c.checkIdempotencyKeys()
	c.checkLeases()
	checkFeatures()
	c.Index("runnable key", record.TagRunnable, c.runnable)
	c.Index("timer", record.TagTimer, byTag(c.Timers, record.TagTimer))
	c.Index("wall timer", record.TagWall, byTag(c.Timers, record.TagWall))
	c.Index("ended key", record.TagEnded, c.ended)
	c.checkRegistry()
	m.CheckPins(m.Disk, c.pinned, c.Bad)
	c.checkGraphRefs()
	c.checkWorkConserving()
	m.CheckLanes(m.Disk, c.waiting, c.leased, c.Bad)
	m.CheckClassIndexes(c.Bad)
	m.CheckLimits(c.Bad)
	return errors.Join(c.errs...)
}

type Checker struct {
	M               *txn.Env
	checkFeaturesOf func(*job.Job) (held bool)
	errs            []error

	Memory [txn.MemorySlots]any // what features have noted

	// What the records imply.

	runnable       map[string]bool
	Timers         map[string]bool
	leases         map[string]bool       // by task ref and fence: attempts of STARTED tasks
	optionalTimers map[string]bool       // timers that may be there
	deferred       map[record.JobID]bool // jobs with steps that are put off
	pending        map[uint32]uint64
	started        map[uint32]uint64
	liveSteps      map[uint32]uint64
	waiting        map[uint64]uint64 // by partition: runnable keys
	leased         map[uint64]uint64
	noPrefetch     map[uint32]uint64 // by queue: runnable keys of tasks that begin when they are granted
	limited        map[uint32]bool   // queues with a runnable task under a limit
	pinned         map[uint32]uint64 // unfinished jobs by the version that they are bound to
	Refs           map[record.GraphHash]uint64
	checkpoints    map[record.TaskRef]checkpointCount // of one job
	Tallies        map[uint32]*dispatch.Queue         // counts of jobs, by their queue
	ended          map[string]bool
}

func (c *Checker) Bad(format string, args ...any) {
	if len(c.errs) < 20 {
		c.errs = append(c.errs, fmt.Errorf(format, args...))
	}
}

func (c *Checker) checkJobRecords(j *job.Job) {
	m := c.M
	p := m.PlanOf(m.Disk, j.Graph, j.Namespace)
	g := p.Graph
	j.Plan, j.PinID = p, txn.PinIDOf(&m.Names, j)
	c.pinned[j.PinID]++
	c.Refs[j.Graph]++
	c.checkUsage(j, p.Steps[0].Queue)
	c.checkTimeouts(j)
	starts := false // its time has come, and the entry's budget has left its start to the next
	if j.State.Ended() {
		c.Timers[string(record.KeyTimer(j.PurgeMS, record.DutyPurge, record.TaskRef{Job: j.ID}))] = true
	} else {
		job.EachKind(g, func(name, _ string) { c.liveSteps[m.Names.KindIDs[[2]string{j.Namespace, name}]]++ })
		if at := (record.TaskRef{Job: j.ID}); j.ByWall {
			c.Timers[string(c.WallKey(j.NotBefore, record.DutyStart, at))] = true
		} else if j.NotBefore > m.State.NowMS {
			c.Timers[string(record.KeyTimer(j.NotBefore, record.DutyStart, at))] = true
		} else if k := record.KeyTimer(j.NotBefore, record.DutyStart, at); m.Disk.Get(k) != nil {
			c.optionalTimers[string(k)], starts = true, true
		}
	}
	left, moving := uint32(0), j.ByWall || j.NotBefore > m.State.NowMS
	held := c.checkFeaturesOf(j)
	moving = held || c.deferred[j.ID] || starts || moving || j.State == record.JobPaused
	if has := m.Disk.Get(record.KeyData(j.ID, record.PartHalt)) != nil; has != j.HasPauseRecord || !has && j.State == record.JobPaused {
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
		if k := j.DelayKey(uint32(i)); j.Delayed(uint32(i)) && (!moving || m.Disk.Get(k) != nil) {
			c.Timers[string(k)], moving = true, true
		}
		if sp.Plain() {
			moving = c.checkTask(j, sp, ref, &s.Task, s.Seq) || moving
		} else {
			moving = c.checkGroup(j, sp, ref, s) || moving
		}
	}
	c.checkCheckpoints(j)
	if left != j.Left && (!j.State.Ended() || j.State == record.JobSuccess) { // what has not run is SKIPPED when a job ends early
		c.Bad("job %s has %d steps left and says %d", j.ID, left, j.Left)
	}
	if !j.State.Ended() && (!moving || left == 0 && !held && !c.deferred[j.ID] && j.State != record.JobPaused) {
		c.Bad("job %s is %s with nothing runnable, leased or due (law 7)", j.ID, j.State)
	}
}

// WallKey is the key of a timer by the wall clock: where the versions before had it, if it is still there.
func (c *Checker) WallKey(due int64, d record.Duty, ref record.TaskRef) []byte {
	if k := record.KeyTimer(due, d, ref); c.M.State.Version < meta.VersionTwoClocks || c.M.Disk.Get(k) != nil {
		return k
	}
	return record.KeyWallTimer(due, d, ref)
}

func byTag(keys map[string]bool, tag byte) map[string]bool {
	of := make(map[string]bool)
	for k := range keys { // Order-independent: builds a set.
		if k[0] == tag {
			of[k] = true
		}
	}
	return of
}

// checkTask checks one task and reports whether it moves its job.
func (c *Checker) checkTask(j *job.Job, sp *job.StepPlan, ref record.TaskRef, tk *job.Task, seq uint64) (moving bool) {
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
		c.Timers[string(record.KeyTimer(tk.Due, record.DutyTask, ref))] = true
		if tk.Attempts >= sp.Retry.MaxAttempts {
			c.Bad("task %s is in RETRY with %d of %d attempts (law 6)", ref, tk.Attempts, sp.Retry.MaxAttempts)
		}
	case record.TaskWaiting:
		if tk.Due > 0 {
			c.Timers[string(record.KeyTimer(tk.Due, record.DutyLate, ref))] = true
		}
	case record.TaskStarted:
		if l := c.M.LeaseAt(tk.Session, tk.Fence, ref); l == nil || l.Revoked {
			c.Bad("task %s is STARTED without a lease %s of session %d", ref, tk.Fence, tk.Session)
		}
		c.leases[ref.String()+tk.Fence.String()] = true
		if h := tk.Speculative; h.Session > 0 {
			if l := c.M.LeaseAt(h.Session, h.Fence, ref); l == nil || l.Revoked || h.Fence == tk.Fence {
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

func (c *Checker) checkGroup(j *job.Job, sp *job.StepPlan, ref record.TaskRef, s *job.Step) (moving bool) {
	b := c.M.Disk.Get(record.KeyGroup(j.ID, ref.Step))
	if b == nil {
		return false
	}
	g := job.DecodeGroup(b)
	if g.SpeculateAtMS > 0 {
		c.Timers[string(record.KeyTimer(g.SpeculateAtMS, record.DutyCopies, ref))] = true
	}
	var live, held, retry uint32
	var dead uint64
	prefix := job.KeyStepPart(j.ID, record.PartTask, ref.Step)
	c.M.Disk.Scan(prefix, record.PrefixEnd(prefix), func(k, b []byte) bool {
		r, tk := record.ParseTaskPart(k), job.DecodeTask(append([]byte(nil), b...))
		if j.ResultOf(c.M.Disk, r) != nil {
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
		moving = c.checkTask(j, sp, r, tk, g.Seq) || moving
		return true
	})
	if live != g.Live || held != g.Held || retry != g.Retry {
		c.Bad("group %s has %d live, %d leased, %d retrying and says %d, %d, %d", ref, live, held, retry, g.Live, g.Held, g.Retry)
	}
	if active := s.State == record.TaskPending || s.State == record.TaskStarted; active && j.State != record.JobPaused {
		c.pending[sp.Queue] += g.Waiting()
		if g.Queued {
			moving = true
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
	return moving
}

func (c *Checker) checkLeases() {
	m := c.M
	count := 0
	for k, b := range m.Disk.ScanTag(record.TagLease) {
		id, f := record.ParseLease(k)
		l := dispatch.DecodeLease(b)
		count++
		c.started[l.Queue]++
		c.leased[l.Part]++
		l.MarkStored()
		if in := m.LeaseAt(id, f, l.Ref); in == nil || *in != *l {
			c.Bad("lease %s of session %d is stored and not in memory", f, id)
			continue
		}
		if l.LimitMS > 0 && !l.Revoked {
			c.Timers[string(record.KeyTimer(l.LimitMS, record.DutyAttempt, l.Ref))] = true
		}
		if !l.Revoked {
			if !c.leases[l.Ref.String()+f.String()] {
				c.Bad("lease %s of session %d is for task %s, which is not STARTED", f, id, l.Ref)
			}
		}
	}
	if inMemory := m.CheckSessions(m.Disk, m.RangeLeases, c.Bad); count != inMemory {
		c.Bad("%d leases are stored and %d in memory", count, inMemory)
	}
}

// Index compares an index with what the records imply. The timers of uploads derive from blobs.
func (c *Checker) Index(what string, tag byte, want map[string]bool) {
	if tag == record.TagTimer {
		for k, b := range c.M.Disk.ScanTag(record.TagBlob) {
			if bl := job.DecodeBlob(b); bl.Owner.IsZero() {
				want[string(record.KeyTimer(bl.Expires, record.DutyBlob, job.BlobTimer(record.BlobID(k[1:]))))] = true
			}
		}
	}
	for k := range c.M.Disk.ScanTag(tag) {
		if !want[string(k)] && !c.optionalTimers[string(k)] && !record.OfNoRecord(k) {
			c.Bad("%s %x has no record", what, k)
		}
		delete(want, string(k))
	}
	for k := range want {
		c.Bad("%s %x is missing", what, k)
	}
}

func (c *Checker) checkRegistry() {
	for _, q := range c.M.Names.Queues[1:] {
		if q.Pending != c.pending[q.ID] || q.Started != c.started[q.ID] {
			c.Bad("queue %s has %d pending and %d leased tasks and says %d and %d", q.Name, c.pending[q.ID], c.started[q.ID], q.Pending, q.Started)
		}
		if q.NoPrefetchCount() != c.noPrefetch[q.ID] {
			c.Bad("in queue %s wait %d tasks that begin when they are granted, and it says %d", q.Name, c.noPrefetch[q.ID], q.NoPrefetchCount())
		}
	}
	for _, k := range c.M.Names.Kinds[1:] {
		if k.LiveSteps != c.liveSteps[k.ID] {
			c.Bad("task %s is in %d unfinished steps and says %d", k.Name, c.liveSteps[k.ID], k.LiveSteps)
		}
	}
}

func (c *Checker) checkGraphRefs() {
	for k, b := range c.M.Disk.ScanTag(record.TagRefs) {
		d := record.NewDecoder("graph references", b)
		h := record.GraphHash(k[1:])
		if n := d.Uint(); n != c.Refs[h] {
			c.Bad("graph %x has %d jobs and says %d", h, c.Refs[h], n)
		}
		delete(c.Refs, h)
	}
	for h := range c.Refs {
		c.Bad("graph %x has no count", h)
	}
}

// checkWorkConserving: no task waits that a free slot could run, but for what grantMax left to the next entry. Room beyond the slots
// stands empty while a task waits that needs a slot.
func (c *Checker) checkWorkConserving() {
	if c.M.MarkedQueues() == 0 {
		c.M.CheckFreeSlots(c.M.Disk, func(queue uint32) bool { return c.noPrefetch[queue] == 0 && !c.limited[queue] }, c.Bad)
	}
}
