package manage

import (
	"slices"
	"strings"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
)

// A repair treats the entries of a function as it treats the steps of a graph: those that have
// succeeded are kept, and a failed one runs again if it has had no effect. The difficulty is a failure
// that the function has handled. It may have recorded an alert and then returned the error, which the
// operator wants repaired. But it may also have charged a second card, or refunded the order, and the
// cluster cannot tell these apart. So a handled failure runs again only if the operator names it. The
// repair asks for that if the function has returned that very error, and has no other failure.

// functionPlan is the repair of one function.
type functionPlan struct {
	*planner
	journalReader
	job.JournalRepair
	keep     uint64          // how many entries remain after the cut that every retry makes
	returned map[uint64]bool // the failed entries whose errors the function has returned
	staying  []uint64        // the handled failures that do not run again
	// reactedTo is the failed entry after keep whose later steps are taken for a reaction, or 0.
	reactedTo uint64
}

// function plans for a function that keeps its journal, or the part of it that was not compensated.
func (p *planner) function(c *InputChange, j *job.Job, i uint32, in scope, changed bool) *refusal.Refusal {
	resumes := c.Actions[i] == dag.RerunResume
	in.sameKeys = in.sameKeys && resumes
	f := &functionPlan{planner: p, journalReader: p.journal(j, i, in)}
	f.keep = f.h.Count
	if !resumes {
		f.keep = f.h.Uncompensated(func(n uint64) *job.Entry { return f.entries[n] }, f.wasReverted)
	}
	f.findReturned()
	namesHandled := f.findGaps()
	repairs := changed || namesHandled
	effects, r := f.effectsOfRerun(c, repairs)
	if r != nil {
		return r
	}
	if !repairs {
		p.confirm(effects)
		f.warnOfEqualInput()
		return nil
	}
	f.NewKeys = !resumes || f.h.KeysReused || len(effects) > 0 || slices.ContainsFunc(f.Gaps, f.isStep)
	if r := p.ruleOut(j, append(effects, f.checksOfHandled()...)); r != nil {
		return r
	}
	if r := f.checkHiddenSteps(); r != nil {
		return r
	}
	if fix, known := p.inputOfStep(c, j, i); fix.unknown {
		f.offerChecks()
	} else if known && len(fix.input) > 0 && f.keepsWork() {
		if r := f.checkPositions(p.presentInput(j, i), fix.input); r != nil {
			return r
		}
	}
	if j.Plan.Steps[i].Step == c.corrected && f.h.Run > 0 {
		f.RunInput = c.stepInput
		c.stepInput = nil
	}
	f.warnOfKept(changed)
	c.journals[i] = &f.JournalRepair
	return nil
}

func (f *functionPlan) isStep(n uint64) bool { return f.entries[n].Kind == job.EntryStep }

func (f *functionPlan) wasReverted(n uint64) bool {
	child := f.child(f.link(n))
	return child == nil || wasCompensated(f.a, child)
}

// findReturned finds the failed entries whose errors the function has returned.
func (f *functionPlan) findReturned() {
	f.returned = map[uint64]bool{}
	if !f.a.Since(meta.VersionNoEffect) {
		f.findQuoted()
	}
	for _, n := range f.h.Returned {
		f.returned[n] = true
	}
}

// findQuoted is findReturned for older log entries, which go by the text of the function's error. The
// SDK's error for a step has the step's name, and that for a call the ID of its job. If two steps
// have failed alike and the error has one of them, that is the later.
func (f *functionPlan) findQuoted() {
	last, _ := job.ReadAttempt(f.a, f.ref, f.j.Steps[f.ref.Step].Tries)
	text := last.Err.GetMessage()
	for n := f.h.Count; n > 0 && text != ""; n-- {
		e := f.entries[n]
		if e.Err == nil || !e.MayAct() {
			continue
		}
		quote := "step " + e.Name + ": " + e.Err.Message
		if e.Kind == job.EntryCall {
			quote = "job " + e.Child.String() + " failed"
		}
		if before, after, found := strings.Cut(text, quote); found {
			f.returned[n] = true
			text = before + "\x00" + after
		}
	}
}

// isHandled reports whether the function has recorded an entry after it saw entry n fail. A plain
// retry would then give it that failure again.
func (f *functionPlan) isHandled(n uint64) bool {
	e := f.entries[n]
	if e.Kind == job.EntryCall {
		return e.HandledBy != 0 && e.HandledBy <= f.keep
	}
	return n < f.keep || e.Kept
}

// findGaps chooses the entries to record again, and reports whether the operator has named a handled
// failure.
func (f *functionPlan) findGaps() (namesHandled bool) {
	var failed []uint64
	hasUnhandled := false
	for n := uint64(1); n <= f.keep; n++ {
		e := f.entries[n]
		if !e.MayAct() {
			continue
		}
		f.succeeded[f.labelOf(e)] = e.Succeeded()
		if !e.Succeeded() && !f.finishesByItself(n) {
			failed = append(failed, n)
			hasUnhandled = hasUnhandled || (f.returned[n] && !f.isHandled(n))
		}
	}
	for _, n := range failed {
		label := f.labelOf(f.entries[n])
		named := slices.ContainsFunc(f.asked.NoEffect, func(name string) bool { return answers(name, label) })
		handled := f.isHandled(n) && !f.h.IsGap(n)
		if handled && !named && (hasUnhandled || !f.returned[n]) {
			f.staying = append(f.staying, n)
			continue
		}
		namesHandled = namesHandled || (handled && named)
		if handled && f.SkippableAfter == 0 {
			f.SkippableAfter = n
		}
		f.addCompensationsBefore(n)
		f.Gaps = append(f.Gaps, n)
	}
	f.addCompensationsBefore(f.keep + 1)
	return namesHandled
}

// check returns a question about entry n that only someone who knows the function can answer.
func (f *functionPlan) check(n uint64, why string) Effect {
	return Effect{Label: f.labelOf(f.entries[n]), Why: why, isCheck: true, job: f.j, step: f.ref.Step, entry: n}
}

// checkOfHandled returns the question about the work that has followed the handled failure n. ok is
// false if there is none.
func (f *functionPlan) checkOfHandled(n uint64) (_ Effect, ok bool) {
	var later []string
	for m := max(n+1, f.entries[n].HandledBy); m <= f.h.Count && len(later) <= maxNamed; m++ {
		if e := f.entries[m]; e.MayAct() && e.Succeeded() {
			later = append(later, f.labelOf(e))
		}
	}
	if len(later) == 0 {
		return f.check(n, "the function has continued after its failure"), false
	}
	if len(later) > maxNamed {
		later[maxNamed] = "and more"
	}
	why := "the function has continued after its failure, with " + strings.Join(later, ", ")
	if n > f.keep {
		why += ". That work is done again if the repaired function reaches it: check that it is only a " +
			"reaction to the failure"
	} else {
		why += ". That work stays: check that it has neither replaced the failed step nor reversed an earlier one"
	}
	return f.check(n, why), true
}

// checksOfHandled returns the questions about the handled failures that run again.
func (f *functionPlan) checksOfHandled() (checks []Effect) {
	handled := slices.DeleteFunc(slices.Clone(f.Gaps), func(n uint64) bool {
		return !f.entries[n].MayAct() || !f.isHandled(n) || f.h.IsGap(n)
	})
	if f.reactedTo != 0 {
		handled = append(handled, f.reactedTo)
	}
	for _, n := range handled[:min(len(handled), MaxNoEffect)] {
		if check, ok := f.checkOfHandled(n); ok {
			checks = append(checks, check)
		}
	}
	return checks
}

// finishesByItself reports whether entry n is a call whose job has succeeded or runs, as when it was
// repaired alone.
func (f *functionPlan) finishesByItself(n uint64) bool {
	child := f.child(f.link(n))
	return child != nil && !NeedsResuming(f.a, child) && !f.isHandled(n) && !f.h.IsGap(n)
}

// addCompensationsBefore makes gaps of the compensations that were registered ahead of entry n. They
// have its old key, so they would not reverse what it does under the new one.
func (f *functionPlan) addCompensationsBefore(n uint64) {
	var ahead []uint64
	for n--; n > 0 && !f.entries[n].MayAct(); n-- {
		if e := f.entries[n]; e.Kind == job.EntryCompensation && e.Undoes == 0 && !e.Copied {
			ahead = append(ahead, n)
		}
	}
	slices.Reverse(ahead)
	f.Gaps = append(f.Gaps, ahead...)
}

// effectsOfRerun plans for the children of the calls that run again, and returns the other effects
// that the function could repeat.
func (f *functionPlan) effectsOfRerun(c *InputChange, repairs bool) (effects []Effect, _ *refusal.Refusal) {
	for _, n := range f.Gaps {
		e, child := f.entries[n], f.child(f.link(n))
		sameKeys := f.in.sameKeys && !f.isHandled(n)
		switch {
		case child != nil:
			in := scope{prefix: f.labelOf(e), sameKeys: sameKeys}
			if r := f.resumeChild(c, child, in, correction{unknown: repairs}); r != nil {
				return nil, r
			}
		case e.MayAct() && !f.h.IsGap(n): // an earlier repair has ruled out the effect of its gaps
			effects = append(effects, f.ofEntry(n, sameKeys)...)
		}
	}
	isReaction := f.reactions()
	for n := f.keep + 1; n <= f.h.Count; n++ {
		if !isReaction(n) {
			effects = append(effects, f.ofEntry(n, false)...)
		}
	}
	return append(effects, f.ofUnrecorded()...), nil
}

// reactions returns a test for the steps with which the function has reacted to the failure that it
// then returned, such as an alert. The operator confirms that the repaired function does not repeat
// those. A further step with the name of the failed entry is none: that is a loop.
func (f *functionPlan) reactions() func(n uint64) bool {
	for failed := f.keep + 1; failed <= f.h.Count; failed++ {
		e := f.entries[failed]
		seenAt := failed + 1
		if e.Kind == job.EntryCall {
			seenAt = e.HandledBy
		}
		if f.returned[failed] && seenAt != 0 {
			f.reactedTo = failed
			return func(n uint64) bool {
				return n >= seenAt && f.isStep(n) && f.entries[n].Succeeded() && f.entries[n].Name != e.Name
			}
		}
	}
	return func(uint64) bool { return false }
}

// checkHiddenSteps rejects a repair in which a worker could run a kept step again under a new key. A
// worker does not see the entries after a gap. If the corrected input makes the code skip the gap's
// operation, only a strict function at the gap of a step stops before it runs the next one.
func (f *functionPlan) checkHiddenSteps() *refusal.Refusal {
	open := slices.IndexFunc(f.Gaps, func(n uint64) bool { return !f.isStep(n) || !f.h.Strict })
	if open < 0 || !f.NewKeys {
		return nil
	}
	for n := f.Gaps[open] + 1; n <= f.keep; n++ {
		if e := f.entries[n]; e.Kind == job.EntryStep && e.MayAct() && e.Succeeded() {
			return refusal.New(refusal.CodeConflict, "the input cannot change, because step %s has succeeded after "+
				"a failed entry, and could run again under a new key. A retry without an input keeps it", f.labelOf(e))
		}
	}
	return nil
}

// keptWork returns the entries that have had their effect, and stay.
func (f *functionPlan) keptWork() (kept []*job.Entry) {
	for _, e := range f.entries[1 : f.keep+1] {
		if e.MayAct() && e.Succeeded() {
			kept = append(kept, e)
		}
	}
	return kept
}

func (f *functionPlan) keepsWork() bool { return len(f.keptWork()) > 0 }

// hasLoop reports whether the kept entries have more than one of a kind with the same name.
func (f *functionPlan) hasLoop(kind job.EntryKind) bool {
	return slices.ContainsFunc(f.entries[1:f.keep+1], func(e *job.Entry) bool {
		return e.Kind == kind && e.MayAct() && e.Occurrence > 1
	})
}

// checkPositions rejects an input that could give a kept result to another item of a loop, and asks
// the operator if the cluster cannot tell. A loop of calls needs no question about sorting, because
// the inputs of calls are recorded, and a shift then holds the job.
func (f *functionPlan) checkPositions(before, after []byte) *refusal.Refusal {
	loops := f.hasLoop(job.EntryStep) || f.hasLoop(job.EntryCall)
	diff := compareLists(before, after, loops)
	var why string
	switch {
	case diff.shift != "":
		return refusal.New(refusal.CodeConflict, "the input cannot change in this way, because %s. A function "+
			"finds the results of a loop by position, so one item could be done twice and another never. Pass the "+
			"whole input, and correct each item in its place", diff.shift)
	case loops && (isEncoded(before) || isEncoded(after)):
		why = "its loop finds results by position, and a codec hides the input: check that the correction " +
			"neither adds, removes nor reorders an item"
	case diff.editsItem && f.hasLoop(job.EntryStep):
		why = checkEditedItem
	default:
		return nil
	}
	return f.ruleOut(f.j, []Effect{f.loopCheck(why)})
}

const checkEditedItem = "its loop finds results by position: check that the function neither sorts nor filters the " +
	"list by what has changed"

func (f *functionPlan) loopCheck(why string) Effect {
	return Effect{Label: f.in.label(f.j, f.ref.Step), Why: why, isCheck: true, job: f.j, step: f.ref.Step}
}

// offerChecks lists the checks that only some inputs need, for a form that has no input yet. Without
// them, the form could not answer the refusal.
func (f *functionPlan) offerChecks() {
	if f.keepsWork() && f.hasLoop(job.EntryStep) {
		f.optional = append(f.optional, f.loopCheck(checkEditedItem))
	}
	if f.h.Run > 0 && f.j == f.top && !isEncoded(f.presentInput(f.j, f.ref.Step)) { // a form has no codec
		f.optional = append(f.optional, runCheck(f.j, f.ref.Step, "a correction may change that state"))
	}
}

func (f *functionPlan) warnOfKept(changed bool) {
	var kept []string
	for _, e := range f.keptWork() {
		kept = append(kept, e.Kind.String()+" "+f.labelOf(e))
	}
	if changed && len(kept) > 0 {
		f.warn(keepsResults + strings.Join(firstFew(kept), ", "))
	}
	f.warnOfStaying(f.staying)
}

// warnOfStaying names the handled failures that the function gets again.
func (f *functionPlan) warnOfStaying(handled []uint64) {
	var labels []string
	for _, n := range handled[:min(len(handled), MaxNoEffect)] {
		check, _ := f.checkOfHandled(n)
		f.optional = append(append(f.optional, f.ofEntry(n, false)...), check)
		labels = append(labels, check.Label)
	}
	if len(labels) > 0 {
		f.warn("the function has continued after the failure of " + strings.Join(firstFew(labels), ", ") +
			", and gets that failure again. If no later step has replaced such a step or reversed an earlier one, " +
			"`fanfold job retry --no-effect` with its name runs it again")
	}
}

// warnOfEqualInput is for an operator who repeats a repair that has not helped.
func (f *functionPlan) warnOfEqualInput() {
	if len(f.asked.Input) == 0 || f.j != f.top || len(f.j.Steps) > 1 {
		return
	}
	handled := slices.DeleteFunc(slices.Clone(f.Gaps), func(n uint64) bool { return !f.isHandled(n) })
	f.warnOfStaying(append(f.staying, handled...))
	if advice := f.adviseOnChild(f.j); advice != "" {
		f.warn("the input is the same as before, so this is a plain retry" + advice)
	}
}
