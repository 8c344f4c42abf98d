package job

import (
	"cmp"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
)

// MaxCopiedBytes limits the entries that a fork takes over, which one log entry copies.
const MaxCopiedBytes = 16 << 20

// FindCut returns the function that a cut refers to, and its journal.
func (j *Job) FindCut(r Reader, g *dag.Graph, cut *fsmpb.JournalCut) (step uint32, h *Journal, _ *refusal.Refusal) {
	if i, ok := g.Lookup(cut.Step); ok {
		h = ReadJournal(r, j.Ref(uint32(i)))
		inRange := cut.Entry > min(h.Run, 1) && cut.Entry <= h.Count+1
		if h.ID == cut.Journal && inRange && h.ID != 0 {
			return uint32(i), h, nil
		}
	}
	return 0, nil, refusal.New(refusal.CodeConflict, "the journal of job %s has changed: choose the entry again", j.ID)
}

// HeldBefore reports whether the function is held at a recorded entry, and from is the one after its last.
func (h *Journal) HeldBefore(from uint64) bool {
	return h.Hold != nil && h.Hold.Entry <= h.Count && from > h.Count
}

// MayRetryFrom rejects a retry from an entry of a function that the retry would not resume.
func (j *Job) MayRetryFrom(r Reader, g *dag.Graph, step uint32) *refusal.Refusal {
	switch name := g.Steps[step].Name; g.Rerun(j.History(r, g))[step] {
	case dag.RerunResume, dag.RerunRepeat:
		return nil
	case dag.RerunReset:
		return refusal.New(refusal.CodeConflict, "function %s starts from its beginning, because an earlier step runs again: retry without an entry", name)
	default:
		return refusal.New(refusal.CodeConflict, "a retry does not run function %s again: fork the job from that entry instead", name)
	}
}

// FirstUndoable returns the first entry whose effect a compensation undoes, or the one after the
// last.
func (h *Journal) FirstUndoable(r Reader, ref record.TaskRef) uint64 {
	first := h.Count + 1
	for n := h.Count; n > 0 && h.Undoable > 0; n-- {
		if e := ReadEntry(r, ref, n); e.Undoable && e.Finished() {
			first = min(first, cmp.Or(e.Undoes, n))
		}
	}
	return max(first, h.Committed+1)
}
