// Package children runs child jobs: jobs that are steps of a parent job. A step
// runs either one child (child.go) or one child for each item of a list (items.go), in which case a
// Many record tracks its progress.
//
// StepWaits starts the children of a step, and JobEnded passes a child's outcome to its
// parent. The parent stores a link to each child under record.KeyChild, so that a retry reuses the
// child instead of creating another. When a step stops waiting, its running children are canceled
// unless they are detached.
package children

import (
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// Checker adds the invariants of child jobs to the kernel's consistency check.
type Checker struct{ *kernel.Checker }

// For returns c as this package's Checker.
func For(c *kernel.Checker) Checker { return Checker{c} }

// checkRetried compares a job's count of retried members with its index of them, and with the
// members.
func (c Checker) checkRetried(j *job.Job) {
	disk, prefix := c.Machine.Stored(), job.KeyFamily(j.ID)
	f := job.ReadFamily(disk, j.ID)
	if !f.Top.IsZero() && j.State.Ended() && !job.Unsettled(disk, j.ID) {
		c.Bad("job %s has settled, and still counts as retried under job %s", j.ID, f.Top)
	}
	if !j.HoldsClaims() {
		return
	}
	listed := uint64(0)
	disk.Scan(job.KeyRetried(j.ID, record.JobID{}), record.PrefixEnd(prefix), func(k, _ []byte) bool {
		listed++
		if member := record.JobID(k[len(prefix):]); job.ReadFamily(disk, member).Top != j.ID {
			c.Bad("job %s lists job %s as retried, which does not refer to it", j.ID, member)
		}
		return true
	})
	if listed != f.Retried {
		c.Bad("job %s has %d retried members and says %d", j.ID, listed, f.Retried)
	}
}

// CheckJob verifies Many.Live for each step of a job that waits for child jobs, and the job's
// record of retried members.
func (c Checker) CheckJob(j *job.Job) {
	c.checkRetried(j)
	if !j.Plan.Graph.Parental() || c.Machine.Version() < meta.VersionFamily {
		return
	}
	for i := range j.Steps {
		ref := j.Ref(uint32(i))
		m := ManyOf(c.Machine.Stored(), ref)
		if m == nil || !waits(j, ref.Step) {
			continue
		}
		live := uint64(len(m.compensating))
		for n := range m.Next {
			if at := item(ref, n); c.Machine.Stored().Get(record.KeyResult(at)) == nil && !WrittenOff(c.Machine.Stored(), at) {
				live++
			}
		}
		if live != m.Live && !c.recounting() {
			c.Bad("step %s has %d live items and says %d", ref, live, m.Live)
		}
	}
}

// recounting reports whether the counts from before version 5 are still being repaired.
func (c Checker) recounting() (yes bool) {
	c.Machine.Stored().Scan([]byte{record.TagTimer}, []byte{record.TagTimer + 1}, func(k, _ []byte) bool {
		_, kind, _ := record.ParseTimer(k)
		yes = kind == record.TimerRecount
		return !yes
	})
	return yes
}
