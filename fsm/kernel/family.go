package kernel

import (
	"bytes"

	"github.com/fanfold/fanfold/fsm/record"
)

// A parent stores the ID of each child (record.KeyChild), and a child stores its parent's ID, step
// and item. Either job may be purged and its ID reused, so a link counts only if both ends agree.

// childPage is how many links EachChild reads at once.
const childPage = 128

// place returns the step or item of its parent that a child job was created for.
func (j *Job) place() (at record.TaskRef, ok bool) {
	at.Job, ok = record.JobIDOf(j.Opts.Parent)
	at.Step, at.Shard = j.Opts.ParentStep, j.Opts.ParentItem
	return at, ok
}

// Child returns the child job of a step or item, or nil if there is none or it was purged.
func (t *Tx) Child(at record.TaskRef) *Job {
	link := t.Get(record.KeyChild(at))
	if link == nil {
		return nil
	}
	c := t.Job(record.JobID(link))
	if c == nil {
		return nil
	}
	if place, _ := c.place(); place != at && t.Since(VersionFamily) {
		return nil
	}
	return c
}

// Parent returns the parent of c and c's place in it. It returns nil if c has no parent, or if the
// parent was purged, has continued as new or has replaced c.
func (t *Tx) Parent(c *Job) (parent *Job, at record.TaskRef) {
	at, ok := c.place()
	if !ok || !bytes.HasPrefix(t.Get(record.KeyChild(at)), c.ID[:]) {
		return nil, at
	}
	return t.Job(at.Job), at
}

// EachChild calls f for the places of a job that have a link to a child, in order and starting at
// from, until f returns false.
func (t *Tx) EachChild(from record.TaskRef, f func(at record.TaskRef) bool) {
	low, high := record.KeyChild(from), record.PrefixEnd(record.KeyData(from.Job, record.PartChild))
	for {
		page := make([]record.TaskRef, 0, childPage)
		t.Ascend(low, high, childPage, func(k, _ []byte) { page = append(page, record.ParseChild(k)) })
		for _, at := range page {
			t.Spend(KeyCost)
			if !f(at) {
				return
			}
		}
		if len(page) < childPage {
			return
		}
		low = append(record.KeyChild(page[childPage-1]), 0)
	}
}

// compensationOf returns the latest compensation job of j, or nil if there is none.
func (t *Tx) compensationOf(j *Job) *Job {
	if u := UndoingOf(t, j.ID); u != nil && !u.By.IsZero() {
		if by := t.Job(u.By); by != nil && bytes.Equal(by.Opts.UndoOf, j.ID[:]) {
			return by
		}
	}
	return nil
}

// AdvanceChildren makes a step look at its child jobs in the next entry.
func (t *Tx) AdvanceChildren(step record.TaskRef) {
	if due := t.Now + 1; t.Get(record.KeyTimer(due, record.DutyMany, step)) == nil {
		t.SetTimer(due, record.DutyMany, step)
	}
}
