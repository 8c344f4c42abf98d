package invariant

import (
	"errors"
	"fmt"

	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/submit"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// Checker holds the state of one consistency check. It first collects what the job records imply,
// and then compares that with the indexes, the counters and memory.
type Checker struct {
	Env             *txn.Env
	checkFeaturesOf func(*job.Job) (held bool)
	errs            []error

	Memory [txn.MemorySlots]any // scratch space for the checks of features

	// What the records imply. runnable, Timers and ended are sets of expected keys.

	runnable           map[string]bool
	Timers             map[string]bool
	leases             map[string]bool       // attempts of STARTED tasks, by task and fencing token
	optionalTimers     map[string]bool       // timers that are allowed but not required
	deferred           map[record.JobID]bool // jobs with work that is deferred to a later entry
	pending            map[uint32]uint64
	started            map[uint32]uint64
	liveSteps          map[uint32]uint64
	waitingByPartition map[uint64]uint64 // lane entries, by partition
	leasedByPartition  map[uint64]uint64
	noPrefetch         map[uint32]uint64 // lane entries that must not be prefetched, by queue
	limited            map[uint32]bool   // queues with a runnable task under a limit
	pinned             map[uint32]uint64 // unfinished jobs, by pinned version
	Refs               map[record.GraphHash]uint64
	checkpoints        map[record.TaskRef]checkpointCount // of the job that is being checked
	QueueUsage         map[uint32]*dispatch.Queue         // expected usage, by queue
	retentionKeys      map[string]bool
}

// Run checks the committed state of m and returns the violations. checkJob checks the features'
// invariants for one job, and reports whether a feature holds the job back. checkFeatures checks
// their remaining invariants.
func (c *Checker) Run(m *txn.Env, checkJob func(*job.Job) (held bool), checkFeatures func()) (err error) {
	defer record.Catch(&err)
	*c = Checker{
		Env: m, checkFeaturesOf: checkJob, runnable: make(map[string]bool), Timers: make(map[string]bool), leases: make(map[string]bool),
		QueueUsage: make(map[uint32]*dispatch.Queue), retentionKeys: make(map[string]bool),
		optionalTimers: make(map[string]bool), deferred: make(map[record.JobID]bool),
		pending: make(map[uint32]uint64), started: make(map[uint32]uint64), liveSteps: make(map[uint32]uint64), Refs: make(map[record.GraphHash]uint64),
		checkpoints:        make(map[record.TaskRef]checkpointCount),
		waitingByPartition: make(map[uint64]uint64), leasedByPartition: make(map[uint64]uint64),
		noPrefetch: make(map[uint32]uint64), pinned: make(map[uint32]uint64), limited: make(map[uint32]bool),
	}
	c.checkCaches()
	c.findDeferred()
	for k := range m.Disk.ScanTag(record.TagJob) {
		c.checkJobRecords(job.ReadJob(m.Disk, record.ParseJobKey(k)))
	}
	c.checkIdempotencyKeys()
	c.checkLeases()
	checkFeatures()
	c.Index("runnable key", record.TagRunnable, byTag(c.runnable, record.TagRunnable))
	c.Index("kept place", record.TagKeptPlace, byTag(c.runnable, record.TagKeptPlace))
	c.Index("timer", record.TagTimer, byTag(c.Timers, record.TagTimer))
	c.Index("wall timer", record.TagWall, byTag(c.Timers, record.TagWall))
	c.Index("held timer", record.TagHeld, byTag(c.Timers, record.TagHeld))
	c.Index("ended key", record.TagEnded, c.retentionKeys)
	c.checkRegistry()
	m.CheckPins(m.Disk, c.pinned, c.Bad)
	c.checkGraphRefs()
	c.checkWorkConserving()
	m.CheckLanes(m.Disk, c.waitingByPartition, c.leasedByPartition, c.Bad)
	m.CheckKeptHeads(m.Disk, c.Bad)
	m.CheckClassIndexes(c.Bad)
	m.CheckLimits(c.Bad)
	return errors.Join(c.errs...)
}

// Bad records a violation. Only the first 20 are kept.
func (c *Checker) Bad(format string, args ...any) {
	if len(c.errs) < 20 {
		c.errs = append(c.errs, fmt.Errorf(format, args...))
	}
}

// Index checks that the stored keys with a tag are exactly those in want, which it consumes. For
// timers, it also expects one for each unclaimed blob.
func (c *Checker) Index(what string, tag byte, want map[string]bool) {
	if tag == record.TagTimer {
		for k, b := range c.Env.Disk.ScanTag(record.TagBlob) {
			if bl := job.DecodeBlob(b); bl.Owner.IsZero() {
				want[string(record.KeyTimer(bl.Expires, record.TimerUnusedUpload, job.BlobTimer(record.BlobID(k[1:]))))] = true
			}
		}
	}
	for k := range c.Env.Disk.ScanTag(tag) {
		if !want[string(k)] && !c.optionalTimers[string(k)] && !record.OfNoRecord(k) {
			c.Bad("%s %x has no record", what, k)
		}
		delete(want, string(k))
	}
	for k := range want {
		c.Bad("%s %x is missing", what, k)
	}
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

// WallKey returns the expected key of a wall-clock timer. A timer that was set below
// VersionTwoClocks stays among the elapsed-time timers, so that key is returned if it exists.
func (c *Checker) WallKey(due int64, d record.TimerKind, ref record.TaskRef) []byte {
	if k := record.KeyTimer(due, d, ref); c.Env.State.Version < meta.VersionTwoClocks || c.Env.Disk.Get(k) != nil {
		return k
	}
	return record.KeyWallTimer(due, d, ref)
}

// ScalarOfInput is payload.ScalarOfInput on the committed state.
func (c *Checker) ScalarOfInput(j *job.Job, i uint32, pointer string) string {
	text, _ := job.InputScalar(job.Source{InlineValues: j.InlineValues, R: c.Env.Disk, ID: j.ID, Graph: j.Plan.Graph}, j.Ref(i), pointer, job.MaxPartitionInput)
	return text
}

// findDeferred finds the jobs that have a timer for deferred work (txn.Tx.DeferToNextEntry).
func (c *Checker) findDeferred() {
	for k := range c.Env.Disk.ScanTag(record.TagTimer) {
		if _, d, ref := record.ParseTimer(k); d == record.TimerDeferredSteps {
			c.optionalTimers[string(k)] = true
			c.deferred[ref.Job] = true
		}
	}
}

// checkLeases compares the stored leases with those in memory and with the STARTED tasks.
func (c *Checker) checkLeases() {
	m := c.Env
	count := 0
	for k, b := range m.Disk.ScanTag(record.TagLease) {
		id, f := record.ParseLease(k)
		l := dispatch.DecodeLease(b)
		count++
		c.started[l.Queue]++
		c.leasedByPartition[l.Part]++
		l.MarkStored()
		if in := m.LeaseAt(id, f, l.Ref); in == nil || *in != *l {
			c.Bad("lease %s of session %d is stored and not in memory", f, id)
			continue
		}
		if l.LimitMS > 0 && !l.Revoked {
			c.Timers[string(record.KeyTimer(l.LimitMS, record.TimerAttemptTimeout, l.Ref))] = true
		}
		if !l.Revoked {
			if !c.leases[l.Ref.String()+f.String()] {
				c.Bad("lease %s of session %d is for task %s, which is not STARTED", f, id, l.Ref)
			}
		}
	}
	m.CheckRunning(m.Disk, c.Bad)
	if inMemory := m.CheckSessions(m.RangeLeases, c.Bad); count != inMemory {
		c.Bad("%d leases are stored and %d in memory", count, inMemory)
	}
}

// checkRegistry checks the task counters of queues and task kinds.
func (c *Checker) checkRegistry() {
	for _, q := range c.Env.Names.Queues[1:] {
		if q.Pending != c.pending[q.ID] || q.Started != c.started[q.ID] {
			c.Bad("queue %s has %d pending and %d leased tasks and says %d and %d", q.Name, c.pending[q.ID], c.started[q.ID], q.Pending, q.Started)
		}
		if q.NoPrefetchCount() != c.noPrefetch[q.ID] {
			c.Bad("in queue %s wait %d tasks that begin when they are granted, and it says %d", q.Name, c.noPrefetch[q.ID], q.NoPrefetchCount())
		}
	}
	for _, k := range c.Env.Names.Kinds[1:] {
		if k.LiveSteps != c.liveSteps[k.ID] {
			c.Bad("task %s is in %d unfinished steps and says %d", k.Name, c.liveSteps[k.ID], k.LiveSteps)
		}
	}
}

func (c *Checker) checkGraphRefs() {
	for k, b := range c.Env.Disk.ScanTag(record.TagRefs) {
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

// checkIdempotencyKeys checks that every idempotency key has either a timer or an unfinished job.
func (c *Checker) checkIdempotencyKeys() {
	for key, b := range c.Env.Disk.ScanTag(record.TagUserKey) {
		k := submit.DecodeKey(b)
		if k.UntilMS != 0 {
			c.Timers[string(record.KeyTimer(k.UntilMS, record.TimerIdempotencyKey, record.TaskRef{Job: record.JobID(key[1:])}))] = true
		} else if _, s, err := c.Env.Disk.JobHead(k.Job); err != nil || s.Ended() {
			c.Bad("idempotency key %x is over and its job %s does not run", key[1:], k.Job)
		}
	}
}

// checkWorkConserving checks that no task waits which a free slot could run, unless dispatch has
// left work for the next entry. A worker's prefetch allowance counts as free only in queues without
// limited tasks and without tasks that must not be prefetched.
func (c *Checker) checkWorkConserving() {
	if !c.Env.HasWorkLeft() {
		c.Env.CheckFreeSlots(c.Env.Disk, func(queue uint32) bool { return c.noPrefetch[queue] == 0 && !c.limited[queue] }, c.Bad)
	}
}
