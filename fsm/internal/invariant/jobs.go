package invariant

import (
	"bytes"

	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/submit"
	"github.com/fanfold/fanfold/fsm/record"
)

// ScalarOfInput recomputes Tx.ScalarOfInput.
func (c *Checker) ScalarOfInput(j *job.Job, i uint32, pointer string) string {
	text, _ := job.ScalarOf(job.Source{InlineValues: j.InlineValues, R: c.M.Disk, ID: j.ID, Graph: j.Plan.Graph}, j.Ref(i), pointer, job.MaxPartitionInput)
	return text
}

// attempts: of each task the first attempt and the last 31 that did not succeed are kept, and no other.
func (c *Checker) checkAttempts(ref record.TaskRef, tk *job.Task) {
	want := uint32(0)
	for n := uint32(1); n <= tk.Tries; n++ {
		if job.AttemptKept(n, tk.Tries) {
			want++
		}
	}
	c.M.Disk.Scan(record.KeyAttempts(ref), record.PrefixEnd(record.KeyAttempts(ref)), func(k, _ []byte) bool {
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

// times: the timers of a job's limits.
func (c *Checker) checkTimeouts(j *job.Job) {
	at := record.TaskRef{Job: j.ID}
	if j.State.Ended() {
		if j.DeadlineMS != 0 {
			c.Bad("job %s has ended and is still limited to %d", j.ID, j.DeadlineMS)
		}
		return
	}
	if j.DeadlineMS > 0 {
		c.Timers[string(record.KeyTimer(j.DeadlineMS, record.DutyJobLimit, at))] = true
	}
	by, byWall := j.StartBy()
	now, key := c.M.State.NowMS, record.KeyTimer(by, record.DutyStartBy, at)
	if byWall {
		now, key = c.M.State.Wall(), c.WallKey(by, record.DutyStartBy, at)
	}
	switch {
	case by > now && (!byWall || c.M.State.Version < meta.VersionTwoClocks):
		c.Timers[string(key)] = true
	case by > 0: // left over by FireMax, or it has fired, and then the clock was set back
		c.optionalTimers[string(key)] = true
	}
}

// checkQueueTimeout: the timer of a task that waits for its first attempt.
func (c *Checker) checkQueueTimeout(sp *job.StepPlan, ref record.TaskRef, tk *job.Task) {
	limited := sp.Opts.QueueWaitMS > 0 && sp.Plain() && tk.Fence == (record.Fence{}) || tk.Suspicion.Level() == job.AwaitsTrial
	if limited != (tk.Due > 0) && (limited || sp.RetryExpiry(tk) == 0) { // a retry queued before VersionQueueRules has no timer
		c.Bad("task %s is PENDING, its wait limited: %v, until %d", ref, limited, tk.Due)
	}
	if tk.Due > 0 {
		c.Timers[string(record.KeyTimer(tk.Due, record.DutyQueueWait, ref))] = true
	}
}

// expectRunnable notes a runnable key that the records imply.
func (c *Checker) expectRunnable(j *job.Job, sp *job.StepPlan, kind uint32, ref record.TaskRef, seq, part uint64) {
	c.runnable[string(record.KeyRunnable(sp.Queue, kind, part, j.Priority(sp), seq, ref.Shard))] = true
	c.waiting[part]++
	if j.MustStartAtGrant(sp) {
		c.noPrefetch[sp.Queue]++
	}
	if c.M.HasLimits(sp.Queue, kind) {
		c.limited[sp.Queue] = true
	}
	if p := c.M.PartitionByID(part); part != 0 && (p == nil || p.Queue != sp.Queue) {
		c.Bad("task %s waits in partition %d of queue %d, which is not there", ref, part, sp.Queue)
	}
}

// checkpointCount is what a task's record says of its checkpoints.
type checkpointCount struct {
	slots uint32
	bytes uint64
}

// checkCheckpoints compares a job's checkpoints with what the records of its tasks say, which c.saved has, and
// empties that.
func (c *Checker) checkCheckpoints(j *job.Job) {
	prefix := record.KeyData(j.ID, record.PartSaved)
	c.M.Disk.Scan(prefix, record.PrefixEnd(prefix), func(k, b []byte) bool {
		ref := record.ParseTaskPart(k)
		said, ok := c.checkpoints[ref]
		slot := record.BigEndian.Uint32(k[30:])
		size := job.DecodeCheckpoint(bytes.Clone(b)).Size()
		if !ok || slot >= said.slots || size > said.bytes {
			c.Bad("task %s has something in slot %d and says %d slots with %d bytes left", ref, slot, said.slots, said.bytes)
		}
		if said.bytes -= size; slot == said.slots-1 {
			said.slots = 0 // the last one is there
		}
		c.checkpoints[ref] = said
		return true
	})
	for ref, said := range c.checkpoints {
		if said.bytes != 0 || said.slots != 0 {
			c.Bad("task %s has saved %d bytes less than it says (last slot %d)", ref, said.bytes, said.slots)
		}
	}
	clear(c.checkpoints)
}

// findDeferred notes the jobs of which something is left over.
func (c *Checker) findDeferred() {
	for k := range c.M.Disk.ScanTag(record.TagTimer) {
		if _, d, ref := record.ParseTimer(k); d == record.DutyBegin {
			c.optionalTimers[string(k)] = true
			c.deferred[ref.Job] = true
		}
	}
}

// checkIdempotencyKeys holds idempotency keys against their jobs.
func (c *Checker) checkIdempotencyKeys() {
	for key, b := range c.M.Disk.ScanTag(record.TagUserKey) {
		k := submit.DecodeKey(b)
		if k.UntilMS != 0 {
			c.Timers[string(record.KeyTimer(k.UntilMS, record.DutyUserKey, record.TaskRef{Job: record.JobID(key[1:])}))] = true
		} else if _, s, err := c.M.Disk.JobHead(k.Job); err != nil || s.Ended() {
			c.Bad("idempotency key %x is over and its job %s does not run", key[1:], k.Job)
		}
	}
}
