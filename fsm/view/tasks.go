package view

import (
	"bytes"

	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// SavedView is what a task has saved in one slot: the checkpoint in slot 0, sub-steps in the ones after it.
type SavedView struct {
	Slot uint32
	Name string // of the sub-step
	Data []byte // a JSON document
}

// Saved lists what a task that is not done has saved, by slot; nothing when it is done, was not made yet,
// or has saved nothing. ErrNotFound: there is no such job or step.
func (v View) Saved(ref record.TaskRef) (all []SavedView, err error) {
	defer record.Catch(&err)
	b := v.Disk.Get(record.KeyJob(ref.Job))
	if b == nil {
		return nil, kernel.ErrNotFound
	}
	if g := v.StoredGraph(kernel.GraphOf(b)); int(ref.Step) >= g.Len() {
		return nil, kernel.ErrNotFound
	}
	prefix := record.KeyTaskPart(record.PartSaved, ref)
	v.Disk.Scan(prefix, record.PrefixEnd(prefix), func(k, b []byte) bool {
		s := kernel.DecodeSaved(bytes.Clone(b))
		all = append(all, SavedView{Slot: record.BigEndian.Uint32(k[30:]), Name: s.Name, Data: s.Data})
		return true
	})
	return all, nil
}

// Step finds a step of a job by its name; "" is the only step of a job of one. ErrNotFound: there is no
// such job or step.
func (v View) Step(id record.JobID, name string) (step uint32, err error) {
	defer record.Catch(&err)
	b := v.Disk.Get(record.KeyJob(id))
	if b == nil {
		return 0, kernel.ErrNotFound
	}
	g := v.StoredGraph(kernel.GraphOf(b))
	if name == "" && g.Len() == 1 {
		return 0, nil
	}
	i, ok := g.Lookup(name)
	if !ok {
		return 0, kernel.ErrNotFound
	}
	return uint32(i), nil
}

// endReason is why a job is not to go on, "" when it is not known any more.
func (v View) endReason(id record.JobID) string {
	b := v.Disk.Get(record.KeyJob(id))
	if b == nil {
		return ""
	}
	j := kernel.DecodeJob(id, bytes.Clone(b))
	return j.EndReason(v.StoredGraph(j.Graph))
}
