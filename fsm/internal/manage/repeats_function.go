package manage

import (
	"strings"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// functionWalk examines the entries that a function loses, and the failed calls that it resumes.
type functionWalk struct {
	*repeatsWalk
	journalReader
	action    dag.RerunAction
	keep      uint64
	isRewound bool
	exactFrom uint64 // the steps from this entry on have run under the function's present key
	carry     *job.Carried
}

func (w *repeatsWalk) function(j *job.Job, i uint32, action dag.RerunAction, in scope) {
	f := &functionWalk{repeatsWalk: w, journalReader: w.journal(j, i, in), action: action}
	f.keep = f.keptByRetry()
	cut, isRewound := w.cuts[f.ref]
	if !isRewound && f.h.RewindTo != 0 {
		cut, isRewound = f.h.RewindTo-1, true
	}
	if f.isRewound = isRewound; isRewound {
		f.keep = min(f.keep, cut)
	}
	if j.Steps[i].Epoch > 0 {
		f.exactFrom = f.h.FirstUndoable(w.a, f.ref)
	}
	w.Reruns = append(w.Reruns, Rerun{Job: j, Keeps: map[uint32]uint64{i: f.keep}})
	f.loadCarried()
	f.askAboutFinalWork()
	mayDiffer := false // an earlier entry may get another outcome
	for n := uint64(1); n <= f.h.Count && w.left >= 0; n++ {
		switch e := f.entries[n]; {
		case e.Kind == job.EntryCall && n <= f.keep:
			f.keptCall(n)
		case e.Kind == job.EntryCall:
			f.removedCall(n)
		case e.Kind == job.EntryStep && n > f.keep:
			f.removedStep(n, e, f.ofEntry(n, false), mayDiffer)
		}
		mayDiffer = mayDiffer || outcomeMayChange(f.entries[n], n, f.keep)
	}
	if begun := f.h.BegunStep(); begun != nil {
		step := &job.Entry{Name: begun.Name, Occurrence: begun.Occurrence}
		f.removedStep(f.h.Count+1, step, f.ofUnrecorded(), mayDiffer)
	} else if action != dag.RerunResume {
		w.ask(f.ofUnrecorded())
	}
	if j == w.root {
		w.carried[i] = f.carry
	}
}

// keptByRetry returns how many entries a plain retry keeps, as journal.Rerun does.
func (f *functionWalk) keptByRetry() uint64 {
	keep := f.h.Count
	switch {
	case f.action == dag.RerunReset:
		return 0
	case !f.j.State.Ended():
		return keep
	case f.action == dag.RerunRepeat:
		keep = f.h.Uncompensated(func(n uint64) *job.Entry { return f.entries[n] }, func(n uint64) bool {
			child := f.child(f.link(n))
			return child == nil || wasCompensated(f.a, child)
		})
	}
	if keep > 0 && f.entries[keep].RetriedIfLast() {
		keep--
	}
	return keep
}

func (f *functionWalk) loadCarried() {
	f.carry = f.j.ReadCarried(f.a, f.ref.Step, f.h)
	if f.carry == nil || (f.action == dag.RerunReset && f.h.Run > 0) {
		f.carry = &job.Carried{Keys: map[string]uint32{}, Calls: map[string]record.JobID{}}
	}
}

// askAboutFinalWork asks before earlier runs are repeated, or a commit is removed.
func (f *functionWalk) askAboutFinalWork() {
	e := Effect{Label: f.in.label(f.j, f.ref.Step), Certain: true, job: f.j, step: f.ref.Step}
	if f.action == dag.RerunReset && f.h.Run > 0 {
		e.Why = whyContinued
		f.ask([]Effect{e})
	}
	if f.keep < f.h.Committed {
		f.ask([]Effect{f.ofCommit()})
	}
}

func (f journalReader) ofCommit() Effect {
	return Effect{
		Label: f.labelOf(&job.Entry{Name: "commit"}), Certain: true, job: f.j, step: f.ref.Step,
		Why: "the function has committed its work, which could then be compensated or repeated",
	}
}

// outcomeMayChange reports whether entry n may give the function something else, after a cut that keeps the
// first keep entries.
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

// keptCall follows a call whose failure no remaining entry depends on. Its job is resumed.
func (f *functionWalk) keptCall(n uint64) {
	e := f.entries[n]
	isUnhandled := e.HandledBy == 0 || e.HandledBy > f.keep
	if child := f.child(f.link(n)); child != nil && !e.Succeeded() && isUnhandled {
		f.resume(child, scope{prefix: f.labelOf(e), sameKeys: true})
	}
}

// removedCall examines a call that gets a new job, unless the operator has it resume its old one.
func (f *functionWalk) removedCall(n uint64) {
	e := f.entries[n]
	child := f.child(f.link(n))
	f.willCompensate = !f.j.State.Ended() // such a rewind cancels and compensates the calls that it removes
	effects := f.ofEntry(n, false)
	f.willCompensate = false
	mayResume := child != nil && f.j.State.Ended() && !f.restartsRun()
	if !f.keepsKeys(effects, mayResume) {
		f.ask(effects)
		return
	}
	f.carry.Calls[f.h.KeySuffix(e.Name, e.Occurrence)] = child.ID
	f.resume(child, scope{prefix: f.labelOf(e), sameKeys: true})
}

// restartsRun reports whether the function starts again from its first run, whose keys are others.
func (f *functionWalk) restartsRun() bool { return f.action == dag.RerunReset && f.h.Run > 0 }

// removedStep examines a step that runs again, as entry n.
//
// The same key does not make that safe. The steps before it may give it another input: a bank then ignores
// the refund of order B, because it has seen the key with order A, and the job reports B as refunded. But
// to try a failed step again is the purpose of a retry, so that counts only if it mayDiffer.
func (f *functionWalk) removedStep(n uint64, e *job.Entry, effects []Effect, mayDiffer bool) {
	suffix := f.h.KeySuffix(e.Name, e.Occurrence)
	generation, isKnown := f.generationOf(n, e)
	isReplaced := isHeldFor(f.h, n, "the code has call ") || isHeldFor(f.h, n, "but the code has step ")
	staysUnderKey := f.action == dag.RerunResume && isKnown && !isReplaced
	if staysUnderKey && !e.Succeeded() && !(f.isRewound && mayDiffer) {
		effects = nil
	}
	for n := range effects {
		if isKnown {
			effects[n].Key = job.IdempotencyKey(f.ref, f.j.Plan.Steps[f.ref.Step].Step.Name, generation) + suffix
		}
	}
	keeps := f.keepsKeys(effects, isKnown && !isReplaced && !f.restartsRun())
	if staysUnderKey && len(effects) > 0 && !f.a.Since(meta.VersionAnswers) {
		effects[0].mayKeepKey = true // that is all that such a rewind can do
	}
	repeats := len(effects) > 0 && effects[0].repeatsBy(f.answers)
	f.ask(effects)
	switch {
	case f.action == dag.RerunResume && repeats && !keeps && !isReplaced:
		f.carry.Keys[suffix] = f.carry.NewGeneration()
	case f.action == dag.RerunResume && generation == f.presentGeneration():
	case keeps, staysUnderKey:
		f.carry.Keys[suffix] = generation
	default:
		delete(f.carry.Keys, suffix)
	}
}

func (f *functionWalk) presentGeneration() uint32 {
	return f.j.TimesUndone(f.a, f.ref.Step, f.j.Plan.Steps[f.ref.Step].Step)
}

// generationOf returns that of the key under which entry n has run. A successful step does not record it,
// so it is unknown for one that an earlier retry has kept while it changed the function's key.
func (f *functionWalk) generationOf(n uint64, e *job.Entry) (generation uint32, isKnown bool) {
	if generation, ok := f.carry.Keys[f.h.KeySuffix(e.Name, e.Occurrence)]; ok {
		return generation, true
	}
	if e.KeyGeneration != 0 {
		return e.KeyGeneration - 1, true
	}
	mayBeOlder := n < f.exactFrom || (e.Kept && f.exactFrom > 0)
	return f.presentGeneration(), !e.Copied && !mayBeOlder
}

// isHeldFor reports whether a function is held at entry n, for a reason that has the given words. Workers
// say only in words what their code has there.
func isHeldFor(h *job.Journal, n uint64, words string) bool {
	return h.Hold != nil && h.Hold.Entry == n && strings.Contains(h.Hold.Reason, words)
}
