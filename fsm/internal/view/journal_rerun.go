package view

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
)

// JournalCut finds the entry that a user names as NUMBER, NAME or NAME#OCCURRENCE, optionally after
// "STEP:". The step that has begun counts as the next entry.
func (v View) JournalCut(id record.JobID, from string) (cut *fsmpb.JournalCut, err error) {
	defer record.Catch(&err)
	j, g, _, err := v.function(id, "")
	if err != nil {
		return nil, err
	}
	functions, name := g.FunctionSteps(), from
	if step, rest, ok := strings.Cut(from, ":"); ok {
		if i, known := g.Lookup(step); known && slices.Contains(functions, i) {
			functions, name = []dag.StepID{i}, rest
		}
	}
	var found []*fsmpb.JournalCut
	for _, i := range functions {
		ref := j.Ref(uint32(i))
		h := job.ReadJournal(v.Disk, ref)
		for _, n := range v.findEntries(ref, h, name) {
			found = append(found, &fsmpb.JournalCut{Step: g.Step(i).Name, Journal: h.ID, Entry: v.startOf(ref, h, n)})
		}
	}
	switch {
	case len(found) == 0:
		return nil, refusal.New(refusal.CodeNotFound, "job %s has no step or journal entry %.255q to start from: `fanfold job show` lists them", id, from)
	case len(found) > 1:
		return nil, refusal.New(refusal.CodeInvalid, "%d entries match %q: give one by its number, such as %s:%d",
			len(found), from, found[0].Step, found[0].Entry)
	case v.State.Version < meta.VersionRerunFromEntry:
		return nil, refusal.New(refusal.CodeConflict, "starting from a journal entry requires a finished cluster upgrade: run `fanfold cluster upgrade finish`")
	}
	return found[0], nil
}

func (v View) findEntries(ref record.TaskRef, h *job.Journal, text string) (numbers []uint64) {
	if n, err := strconv.ParseUint(text, 10, 64); err == nil && n >= 1 && (n <= h.Count || (n == h.Count+1 && h.ID != 0)) {
		return []uint64{n}
	}
	matches := func(name string, occurrence uint64) bool {
		rest, ok := strings.CutPrefix(text, name)
		return ok && (rest == "" || strings.TrimPrefix(rest, " ") == "#"+strconv.FormatUint(occurrence, 10))
	}
	for n := uint64(1); n <= h.Count; n++ {
		if e := job.ReadEntry(v.Disk, ref, n); matches(e.Name, e.Occurrence) {
			numbers = append(numbers, n)
		}
	}
	if f := h.BegunStep(); f != nil && matches(f.Name, f.Occurrence) {
		numbers = append(numbers, h.Count+1)
	}
	return numbers
}

// startOf returns the first entry of the operation to which entry n belongs.
func (v View) startOf(ref record.TaskRef, h *job.Journal, n uint64) uint64 {
	if v.acceptsInputs(h, n) {
		return n
	}
	if n <= h.Count && job.ReadEntry(v.Disk, ref, n).Kind == job.EntryReply {
		n--
	}
	for ; n > 1; n-- { // compensations that were registered ahead of it
		if e := job.ReadEntry(v.Disk, ref, n-1); e.Kind != job.EntryCompensation || e.Undoes != 0 {
			break
		}
	}
	return max(n, min(h.Run, 1)+1) // the input stays
}

func (v View) acceptsInputs(h *job.Journal, from uint64) bool {
	return h.HeldBefore(from) && v.State.Version >= meta.VersionAcceptInputs
}

func (v View) describeCut(ref record.TaskRef, cut *fsmpb.JournalCut) string {
	h := job.ReadJournal(v.Disk, ref)
	count := h.Count
	if v.acceptsInputs(h, cut.Entry) {
		return "it keeps its entries, and replays accept the inputs that they were recorded with"
	}
	if begun := h.BegunStep(); cut.Entry > count && begun != nil {
		return "it forgets that step " + job.EntryLabel(begun.Name, begun.Occurrence) + " has begun"
	}
	if cut.Entry > count {
		return "it continues after its last entry"
	}
	e := job.ReadEntry(v.Disk, ref, cut.Entry)
	return fmt.Sprintf("it runs again from entry %d of %d (%s %s)",
		cut.Entry, count, e.Kind, job.EntryLabel(e.Name, e.Occurrence))
}

// RetryNote says if a plain retry would only replay the error that has failed the job.
func (v View) RetryNote(id record.JobID) (note string, err error) {
	defer record.Catch(&err)
	if j := job.ReadJob(v.Disk, id); j != nil {
		note = v.retryNote(j, v.StoredGraph(j.Graph))
	}
	return note, nil
}

func (v View) retryNote(j *job.Job, g *dag.Graph) string {
	ref := j.FailedAt
	if j.State != record.JobFailure || !j.Failed || j.Reason != "" || !g.Steps[ref.Step].Function() {
		return ""
	}
	h, message := job.ReadJournal(v.Disk, ref), v.lastError(ref).GetMessage()
	if g.Rerun(j.History(v.Disk, g))[ref.Step] == dag.RerunReset {
		return ""
	}
	kept := h.FirstUndoable(v.Disk, ref) - 1
	if kept > 0 && job.ReadEntry(v.Disk, ref, kept).Err.GetType() == job.ErrorQuestionClosed {
		return "" // the retry asks again, although the step that could not send the question stays
	}
	retries := kept < h.Count || len(h.Running) > 0 || h.Failing != nil
	var lastFailed uint64
	descended := false
	for n := uint64(1); n <= kept; n++ {
		e := job.ReadEntry(v.Disk, ref, n)
		if !descended && e.Kind == job.EntryCall && e.Err != nil && strings.Contains(message, e.Err.Message) {
			descended = true // into one call only, which limits the work
			if note := v.retryNoteOfCall(j, e); note != "" {
				return note
			}
		}
		switch {
		case e.Err == nil:
		case e.Kind == job.EntryQuestion, e.Err.Type == job.ErrorWithdrawn: // the function does not get these
		case n == kept && e.RetriedIfLast(), e.Kind == job.EntryCall && !e.Copied && (e.HandledBy == 0 || e.HandledBy > kept):
			retries = true
		case strings.Contains(message, e.Err.Message):
			return v.replayAdvice(j, n)
		default:
			lastFailed = n
		}
	}
	switch {
	case retries || h.Count == 0 || j.Steps[ref.Step].Attempts != 1: // otherwise it has not returned the error
		return ""
	case lastFailed != 0:
		return v.replayAdvice(j, lastFailed)
	}
	return noteOfReplay
}

const noteOfReplay = "a plain retry replays the recorded results, and fails again unless the code has changed: " +
	"`fanfold job retry --from ENTRY` runs an entry again"

// forkCut returns the entry that a fork starts from, or nil if from names no entry but a step.
func (v View) forkCut(j *job.Job, from string, newInput bool) (*fsmpb.JournalCut, error) {
	g := v.StoredGraph(j.Graph)
	if _, isStep := g.Lookup(from); isStep || from == "" || len(g.FunctionSteps()) == 0 {
		return nil, nil
	}
	cut, err := v.JournalCut(j.ID, from)
	if err != nil {
		return nil, err
	}
	i, h, r := j.FindCut(v.Disk, g, cut)
	if r != nil {
		return nil, r
	}
	ref, history := j.Ref(i), j.History(v.Disk, g)
	undoable := h.FirstUndoable(v.Disk, ref)
	switch {
	case newInput && h.Run > 0:
		return nil, refusal.New(refusal.CodeInvalid,
			"function %s has continued as new, and would not see another input: fork from the function itself", cut.Step)
	case g.Rerun(history)[i] == dag.RerunReset:
		return nil, refusal.New(refusal.CodeConflict, "function %s comes after a step that runs again: fork from the function itself", cut.Step)
	case undoable < cut.Entry && history[i].Compensated:
		return nil, refusal.New(refusal.CodeConflict, "entry %d was compensated: fork from that entry or an earlier one", undoable)
	case undoable < cut.Entry:
		if err := v.mayReuse(j, cut.Step); err != nil {
			return nil, err
		}
	}
	for n, size := uint64(1), uint64(0); n < cut.Entry; n++ {
		e := job.ReadEntry(v.Disk, ref, n)
		if !e.Finished() && e.Kind != job.EntryTimer && e.Kind != job.EntryQuestion {
			return nil, refusal.New(refusal.CodeConflict, "entry %d (%s) has not finished: fork from that entry or an earlier one", n, e.Describe())
		}
		if size += e.Size(); size > job.MaxCopiedBytes {
			return nil, refusal.New(refusal.CodeTooLarge, "a fork can take over %d MiB: fork from entry %d or an earlier one", job.MaxCopiedBytes>>20, n)
		}
	}
	return cut, nil
}
