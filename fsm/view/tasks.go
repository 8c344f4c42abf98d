package view

import (
	"bytes"

	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// SavedView is one slot of a task's saved state. Slot 0 is the checkpoint, and later slots are the
// results of sub-steps.
type SavedView struct {
	Slot uint32
	Name string // of the sub-step
	Data []byte // a JSON document
}

// Saved lists the saved state of an unfinished task, by slot. The list is empty if the task is
// done, does not exist yet, or has saved nothing. Saved returns ErrNotFound for an unknown job or
// step.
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

// Step returns the index of a job's step with a name. The name may be "" if the job has only one
// step. Step returns ErrNotFound for an unknown job or step.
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

// endReason returns why a job was canceled or failed, or "" if the job has been purged.
func (v View) endReason(id record.JobID) string {
	b := v.Disk.Get(record.KeyJob(id))
	if b == nil {
		return ""
	}
	j := kernel.DecodeJob(id, bytes.Clone(b))
	return j.EndReason(v.StoredGraph(j.Graph))
}
