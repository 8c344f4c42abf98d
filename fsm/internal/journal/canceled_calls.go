package journal

import (
	"slices"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/compensation"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// Suppose that a function races a charge against a timer, and the timer wins. While the function
// waits for a slot, the charge succeeds, so the function's Cancel comes too late. It may still ask
// for the result, which must then be valid. So only at the end of the run does its worker name the
// calls whose results it has not used.
//
// Such a call runs again until its child job is compensated, and then fails like one that was
// canceled in time. The function waits for that as for any call. A retry, rewind or fork needs no
// rule of its own, because the journal never shows a result whose effect is gone.

// compensateCall takes back the result of call n, and starts the compensation of its child job.
func (f function) compensateCall(n uint64) {
	h, e := f.header(), f.entry(n)
	succeeded := e.Kind == job.EntryCall && e.Finished() && e.Err == nil
	if !succeeded || !e.Undoable {
		return
	}
	child := workflow.Child(f.t, f.link(n))
	if child == nil { // it was purged, so the worker can only warn
		e.Undoable = false
		h.Undoable--
		f.put(n, e)
		f.save(h)
		return
	}
	f.t.RemoveUsage(f.j)
	f.dropOutcome(h, e)
	f.t.AddUsage(f.j)
	f.j.Dirty = true
	e.HandledBy = h.Count
	h.ID = f.t.Index // a worker that has the function in memory would keep the result
	at, _ := slices.BinarySearch(h.Running, n)
	h.Running = slices.Insert(h.Running, at, n)
	f.put(n, e)
	f.save(h)
	compensation.RevertCall(f.t, child)
	f.finishCompensated(n, e, child)
}

// canceledAfterSuccess reports whether a running call is one that compensateCall has taken back. Any
// other canceled call has a child job that was canceled too.
func (f function) canceledAfterSuccess(e *job.Entry, child *job.Job) bool {
	return e.HandledBy != 0 && child.State == record.JobSuccess && f.t.Since(meta.VersionCanceledCalls)
}

// finishCompensated finishes such a call, unless its compensation is still running.
func (f function) finishCompensated(n uint64, e *job.Entry, child *job.Job) {
	if job.Unsettled(f.t, child.ID) {
		return
	}
	// If the compensation is stuck, that of the function reports it.
	e.Undoable = job.AwaitsCompensation(f.t, child.ID)
	failure := &fsmpb.Error{Type: errorCallCanceled, Message: "the call was canceled after it had succeeded"}
	f.finishCall(n, e, job.Value{}, failure)
}
