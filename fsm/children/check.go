package children

import (
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// Checker adds the invariants of child jobs to the kernel's consistency check.
type Checker struct{ *kernel.Checker }

// For returns c as this package's Checker.
func For(c *kernel.Checker) Checker { return Checker{c} }

// CheckJob verifies Many.Live for each step of a job that waits for child jobs.
func (c Checker) CheckJob(j *kernel.Job) {
	if !j.Plan.Graph.Parental() || c.M.Version() < kernel.VersionFamily {
		return
	}
	for i := range j.Steps {
		ref := j.Ref(uint32(i))
		m := ManyOf(c.M.Stored(), ref)
		if m == nil || !waits(j, ref.Step) {
			continue
		}
		live := uint64(len(m.compensating))
		for n := range m.Next {
			if at := item(ref, n); c.M.Stored().Get(record.KeyResult(at)) == nil && !WrittenOff(c.M.Stored(), at) {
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
	c.M.Stored().Scan([]byte{record.TagTimer}, []byte{record.TagTimer + 1}, func(k, _ []byte) bool {
		_, kind, _ := record.ParseTimer(k)
		yes = kind == record.DutyRecount
		return !yes
	})
	return yes
}
