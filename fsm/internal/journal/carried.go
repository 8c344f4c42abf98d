package journal

import (
	"errors"

	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// resumeCarried gives call n the job that it had before a retry, and reports whether an operator has asked
// for that.
func (f function) resumeCarried(h *job.Journal, n uint64) bool {
	carried := f.j.ReadCarried(f.t, f.ref.Step, h)
	if carried == nil {
		return false
	}
	e := f.entry(n)
	name := h.KeySuffix(e.Name, e.Occurrence)
	id, isCarried := carried.Calls[name]
	if !isCarried {
		return false
	}
	delete(carried.Calls, name)
	f.t.Set(job.KeyCarried(f.ref), carried.Encode())
	e.Child = id
	child := f.t.Job(id)
	if child == nil {
		f.finishCall(n, e, job.Value{}, callError(errors.New("its child job was purged")))
		return true
	}
	e.Undoable = child.Plan.Graph.Compensable()
	f.put(n, e)
	child.MoveToItem(n)
	f.t.Set(record.KeyChild(f.link(n)), id[:])
	f.resumeCall(n)
	return true
}

// dropCarried is called when a run ends.
func (f function) dropCarried(h *job.Journal) {
	if f.t.Since(meta.VersionAnswers) && f.j.ReadCarried(f.t, f.ref.Step, h) != nil {
		f.t.Del(job.KeyCarried(f.ref))
	}
}
