package invariant

import (
	"bytes"

	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// Cached checks that a record in memory encodes to its stored bytes. Code that changes a record must
// mark it as dirty by hand. If it forgets, the replica differs from one that has restarted.
func (c *Checker) Cached(what string, key, encoded []byte) {
	if stored := c.Env.Disk.Get(key); !bytes.Equal(stored, encoded) {
		c.Bad("the cached %s %x was changed without being marked as dirty:\nmemory %.400x\nstored %.400x", what, key, encoded, stored)
	}
}

// checkCaches applies Cached to the kernel's records. checkLeases does the same for leases.
func (c *Checker) checkCaches() {
	for _, j := range c.Env.Jobs {
		c.Cached("job", record.KeyJob(j.ID), j.Encode())
		for n := uint32(1); n < j.Blocks(); n++ {
			c.Cached("block of steps", record.KeyBlock(j.ID, n), job.EncodeBlock(j.Block(n)))
		}
		for i, g := range j.Groups {
			if g != nil {
				c.Cached("group", record.KeyGroup(j.ID, uint32(i)), g.Encode())
			}
		}
	}
	for ref, tk := range c.Env.CommittedTasks {
		c.Cached("task", record.KeyTask(ref), job.EncodeTask(tk))
	}
	c.Env.EachRecord(c.Cached)
}
