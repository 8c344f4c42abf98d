package view

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// rewind examines the retry of j from an entry.
func (w *effectsWalk) rewind(j *job.Job, from *fsmpb.JournalCut) {
	plan, _ := manage.PlanRewind(w.family, j, from)
	if plan == nil { // it may be accepted later
		step, _ := j.Plan.Graph.Lookup(from.Step)
		plan = &manage.Rewind{Cuts: []manage.Cut{{Job: j, Step: uint32(step), Keep: from.Entry - 1}}, Root: j}
	}
	if plan.Cuts[0].Accepts {
		return
	}
	for _, cut := range plan.Cuts {
		w.cuts[cut.Job.Ref(cut.Step)] = cut.Keep
	}
	if !j.State.Ended() {
		w.function(j, plan.Cuts[0].Step, dag.RerunResume)
		return
	}
	for _, cut := range plan.Cuts { // first, so that the budget cannot leave them out
		w.retry(cut.Job)
	}
	w.retry(plan.Root)
}

// journalEntries is a function's journal without its values. The index is the entry's number.
type journalEntries []*job.Entry

func (v View) journalEntries(ref record.TaskRef, h *job.Journal) journalEntries {
	all := make(journalEntries, h.Count+1)
	for n := uint64(1); n <= h.Count; n++ {
		all[n] = job.ReadEntry(v.Disk, ref, n)
		all[n].Value = job.Value{}
	}
	return all
}

// covered returns the entries for which the function has registered a compensation. One that names
// no entry was registered ahead of the next.
func (all journalEntries) covered() map[uint64]bool {
	covered := map[uint64]bool{}
	for n := uint64(1); n < uint64(len(all)); n++ {
		if e := all[n]; e.Kind == job.EntryCompensation && !e.Copied {
			covered[cmp.Or(e.Undoes, n+1)] = true
		}
	}
	return covered
}

// nameEntry names entry n. more follows its number.
func nameEntry(e *job.Entry, n uint64, more string) string {
	return fmt.Sprintf("%s %s (entry %d%s)", e.Kind, job.EntryLabel(e.Name, e.Occurrence), n, more)
}

// keptByRetry returns how many entries a plain retry of an ended job keeps, as journal.Rerun does.
func (w *effectsWalk) keptByRetry(h *job.Journal, all journalEntries, action dag.RerunAction) uint64 {
	keep := h.Count
	switch action {
	case dag.RerunReset:
		return 0
	case dag.RerunRepeat:
		keep = h.Uncompensated(
			func(n uint64) *job.Entry { return all[n] },
			func(n uint64) bool {
				return w.v.reverted(all[n].Child) || w.v.Disk.Get(record.KeyJob(all[n].Child)) == nil
			},
		)
	}
	if keep > 0 && all[keep].RetriedIfLast() {
		keep--
	}
	return keep
}

// function examines the entries that a function loses, and the failed calls that it resumes.
func (w *effectsWalk) function(j *job.Job, i uint32, action dag.RerunAction) {
	ref := j.Ref(i)
	h := job.ReadJournal(w.v.Disk, ref)
	all := w.v.journalEntries(ref, h)
	w.left -= len(all)
	if action == dag.RerunReset {
		w.restartsLoop(j, h.Run)
	}
	retryKeeps := h.Count
	var compensated map[uint64]bool
	if j.State.Ended() { // it cannot run again before its compensations have succeeded
		retryKeeps = w.keptByRetry(h, all, action)
		compensated = all.covered()
	}
	keep := retryKeeps
	if cut, ok := w.cuts[ref]; ok {
		keep = min(keep, cut)
	} else if h.RewindTo != 0 {
		keep = min(keep, h.RewindTo-1)
	}
	newInput := false // an earlier entry may get another outcome
	for n := uint64(1); n <= h.Count; n++ {
		e := all[n]
		at := record.TaskRef{Job: j.ID, Step: i, Shard: n}
		byRewindAlone := n <= retryKeeps
		switch {
		case n <= keep:
			w.keptEntry(at, e, keep)
		case e.Signal() != "":
			w.signals.add(maxSignalsNamed, fmt.Sprintf("%s (entry %d%s)", e.Signal(), n, w.of(j)))
		case e.Kind == job.EntryCompensation && !e.Copied && !j.State.Ended():
			w.drops.add(maxEffectsNamed, nameEntry(e, n, w.of(j)))
		case e.Kind == job.EntryStep:
			switch newKey := action != dag.RerunResume || becameCall(h, n); {
			case compensated[n] && newKey:
			case newKey:
				// A rewind normally keeps the key of a failed step.
				w.repeatsEntry(j, n, e, len(w.cuts) > 0 || (e.KeyGeneration != 0 && !e.NoEffect && !w.trustsOperator))
			case len(w.cuts) > 0:
				w.forgetsStep(j, n, e, newInput || becameStep(h, n))
			}
		case e.Kind == job.EntryCall:
			w.removedCall(j, at, e, compensated[n], byRewindAlone)
		}
		newInput = newInput || outcomeMayChange(e, n, keep)
	}
	if begun := h.BegunStep(); begun != nil && len(w.cuts) > 0 {
		step := &job.Entry{Kind: job.EntryStep, Name: begun.Name, Occurrence: begun.Occurrence}
		if becameCall(h, h.Count+1) {
			w.repeatsEntry(j, h.Count+1, step, true)
		} else {
			w.forgetsStep(j, h.Count+1, step, newInput || becameStep(h, h.Count+1))
		}
	}
}

// outcomeMayChange reports whether entry n may give the function something else, after a rewind that
// keeps the first keep entries.
func outcomeMayChange(e *job.Entry, n, keep uint64) bool {
	if n <= keep {
		return e.Kind == job.EntryCall && e.HandledBy > keep // it has failed, and is resumed
	}
	switch e.Kind {
	case job.EntryCompensation, job.EntryTimer:
		return false
	case job.EntrySignal:
		return !e.Succeeded() // otherwise the same signal is received again
	}
	return true
}

// forgetsStep notes a step that a rewind removes without giving it a new key.
//
// The key does not make a step safe to run again. The steps before it run again too, and may give it
// another input: a bank then ignores the refund of order B, because it has seen the key with order
// A, and the job reports B as refunded. To try a step again that has not succeeded is the purpose of
// a rewind, so that counts only if it mayDiffer from the first time, in its input or its name.
func (w *effectsWalk) forgetsStep(j *job.Job, n uint64, e *job.Entry, mayDiffer bool) {
	switch {
	case e.IsNow():
	case e.Succeeded():
		w.forgets.add(maxEffectsNamed, nameEntry(e, n, w.of(j)+", succeeded"))
	case mayDiffer:
		w.forgets.add(maxEffectsNamed, nameEntry(e, n, w.of(j)+", may have had an effect"))
	}
}

// becameCall reports whether a function is held because its code has a call in place of entry n. A
// call never has the key of a step.
func becameCall(h *job.Journal, n uint64) bool { return isHeldFor(h, n, "the code has call ") }

// becameStep is like becameCall for a step with another name, and therefore another key.
func becameStep(h *job.Journal, n uint64) bool { return isHeldFor(h, n, "but the code has step ") }

// isHeldFor reports whether a function is held at entry n, for a reason that has the given words.
// Workers of released versions say only in words what their code has there.
func isHeldFor(h *job.Journal, n uint64, words string) bool {
	return h.Hold != nil && h.Hold.Entry == n && strings.Contains(h.Hold.Reason, words)
}

// removedCall examines a call that gets a new job. covered says that a compensation of its caller
// has reversed all of it.
func (w *effectsWalk) removedCall(j *job.Job, at record.TaskRef, e *job.Entry, covered, byRewindAlone bool) {
	if e.Child.IsZero() {
		return
	}
	named := !covered && !w.v.reverted(e.Child) && w.repeatsEntry(j, at.Shard, e, byRewindAlone)
	if c := w.child(at, e.Child); c != nil {
		w.replace(c, covered || named)
	}
}

// replaceFunction examines the journal of a function whose job is replaced.
func (w *effectsWalk) replaceFunction(c *job.Job, i uint32, accounted bool) {
	h := job.ReadJournal(w.v.Disk, c.Ref(i))
	w.restartsLoop(c, h.Run)
	all := w.v.journalEntries(c.Ref(i), h)
	w.left -= len(all)
	compensated := all.covered()
	for n := uint64(1); n <= h.Count; n++ {
		covered := accounted || compensated[n]
		switch e := all[n]; {
		case e.Kind == job.EntryStep && !covered:
			w.repeatsEntry(c, n, e, false)
		case e.Kind == job.EntryCall:
			w.removedCall(c, record.TaskRef{Job: c.ID, Step: i, Shard: n}, e, covered, false)
		}
	}
}

// keptEntry follows a call whose failure no remaining entry depends on. Its job is resumed.
func (w *effectsWalk) keptEntry(at record.TaskRef, e *job.Entry, keep uint64) {
	unhandled := e.HandledBy == 0 || e.HandledBy > keep
	if e.Kind != job.EntryCall || e.Succeeded() || !unhandled {
		return
	}
	if c := w.child(at, e.Child); c != nil {
		w.resume(c)
	}
}

// repeatsEntry notes a removed step or call that nothing has compensated, and reports whether it did.
// One that has not succeeded counts only against a rewind: to try it again is the purpose of a retry.
func (w *effectsWalk) repeatsEntry(j *job.Job, n uint64, e *job.Entry, byRewind bool) bool {
	switch {
	case e.IsNow():
		return false
	case e.Succeeded():
		w.repeats.add(maxEffectsNamed, nameEntry(e, n, w.of(j)+", succeeded"))
	case byRewind:
		w.repeats.add(maxEffectsNamed, nameEntry(e, n, w.of(j)+", may have had an effect"))
	default:
		return false
	}
	return true
}
