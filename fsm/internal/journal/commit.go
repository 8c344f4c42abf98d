package journal

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/uncertaineffect"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// Only the worker knows which outcomes its function has been given, and which compensations belong to
// a step. So its write names the entries that need no compensation any more. A commit has no entry
// of its own, and adding one to the code therefore holds no job.

// checkCommit validates the fields that applyCommit reads. The write makes the journal that long.
func checkCommit(c *fsmpb.WriteJournal, length uint64) *refusal.Refusal {
	tooMany := uint64(max(len(c.Spent), len(c.Final))) > length
	if tooMany || c.Commit > length || !inRange(c.Spent, length) || !inRange(c.Final, c.Commit) {
		return invalid("the write commits an entry that does not exist")
	}
	return nil
}

// applyCommit follows the write's records. The caller saves the header.
func (f function) applyCommit(h *job.Journal, c *fsmpb.WriteJournal) {
	for _, n := range c.Spent {
		f.t.Spend(txn.KeyCost)
		if e := f.entry(n); e.Kind == job.EntryCompensation {
			e.Spent = true
			f.put(n, e)
		} else {
			uncertaineffect.StepSettled(f.t, f.j, f.link(n))
		}
	}
	h.Committed = max(h.Committed, c.Commit)
	for _, n := range c.Final {
		f.t.Spend(2 * txn.KeyCost)
		f.makeFinal(h, n)
	}
}

func (f function) makeFinal(h *job.Journal, n uint64) {
	e := f.entry(n)
	isStuck := e.Undoable && e.Err != nil // the function's compensation still has to report that
	if !e.Finished() || isStuck {
		return
	}
	e.Final = true
	if e.Kind == job.EntryCompensation && e.KeyGeneration == 0 { // a replay must rebuild its input
		f.noteKeyGeneration(e)
	}
	if e.Undoable {
		e.Undoable = false
		h.Undoable--
	}
	f.put(n, e)
	if e.Err != nil {
		f.markHandled(n, h.Committed)
		uncertaineffect.StepSettled(f.t, f.j, f.link(n))
	}
}

// rearmCompensations is called after a cut. The compensations at the end of the journal belong to a
// step that will run again.
func (f function) rearmCompensations(h *job.Journal) {
	for n := h.Count; n > h.Committed; n-- {
		e := f.entry(n)
		if e.MayAct() {
			return
		}
		if e.Spent {
			e.Spent = false
			f.put(n, e)
		}
	}
}

// compensatedBeforeCommit reports whether call n has started before a commit that did not cover it,
// and was compensated later. A retry cannot cut it off, and so runs it again in place.
func (f function) compensatedBeforeCommit(h *job.Journal, n uint64, e *job.Entry, child *job.Job) bool {
	return n <= h.Committed && e.Undoable && e.Succeeded() && workflow.Compensated(f.t, child)
}
