package invariant

import (
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// checkUsage checks a job's size, adds the job to the expected usage of its first step's queue,
// whose ID is home, and collects its key in the retention index.
func (c *Checker) checkUsage(j *job.Job, home uint32) {
	n := j.InputOf(c.Env.Disk, j.ID).Size() + j.StreamHeader(c.Env.Disk).Bytes
	prefix := record.KeyData(j.ID, record.PartResult)
	j.EachResult(c.Env.Disk, prefix, record.PrefixEnd(prefix), func(_, b []byte) bool {
		n += job.DecodeResult(b).Value.Size()
		return true
	})
	for _, i := range j.Plan.Graph.FunctionSteps() {
		h := job.ReadJournal(c.Env.Disk, j.Ref(uint32(i)))
		n += h.Bytes + h.QueuedBytes + h.Messages.ReceiptBytes
	}
	if (j.Input != nil && c.Env.Disk.Get(record.KeyInput(j.ID)) != nil) || (j.Result != nil && c.Env.Disk.Get(record.KeyResult(j.Ref(0))) != nil) {
		c.Bad("job %s carries a value that has a key too", j.ID)
	}
	if n != j.Bytes {
		c.Bad("job %s has %d bytes of input and results and says %d", j.ID, n, j.Bytes)
	}
	q := c.QueueUsage[home]
	if q == nil {
		q = new(dispatch.Queue)
		c.QueueUsage[home] = q
	}
	if !j.State.Ended() {
		q.Live.Add(j.Bytes)
		return
	}
	q.EndedUsage(j.State).Add(j.Bytes)
	k := c.Env.Names.Queues[home].Keep(j.State)
	if k.Bounded() {
		key := string(record.KeyRetained(home, j.State, j.FinishedMS, j.ID))
		if aside := record.KeySetAside(home, j.State, j.ID); c.Env.Disk.Get(aside) != nil {
			key = string(aside)
		}
		// While the retention index is being built, a job may not be in it yet.
		if k.Listed || c.Env.Disk.Get([]byte(key)) != nil {
			c.retentionKeys[key] = true
		}
	}
}
