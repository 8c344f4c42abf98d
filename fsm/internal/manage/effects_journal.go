package manage

import (
	"fmt"

	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// journalReader finds the effects in the journal of one function.
type journalReader struct {
	family  *effectsReader
	j       *job.Job
	ref     record.TaskRef
	in      scope
	h       *job.Journal
	entries []*job.Entry // by number, without their values
	// reversed has the entries whose compensations have run. That may include the one after the last.
	reversed    map[uint64]bool
	carriedKeys map[string]uint32 // see job.Carried
}

func (r *effectsReader) journal(j *job.Job, i uint32, in scope) journalReader {
	f := journalReader{family: r, j: j, ref: j.Ref(i), in: in, reversed: map[uint64]bool{}}
	f.h = job.ReadJournal(r.a, f.ref)
	if r.a.Since(meta.VersionAnswers) {
		f.carriedKeys = j.ReadCarried(r.a, i, f.h).StepKeys()
	}
	f.entries = make([]*job.Entry, f.h.Count+1)
	r.left -= len(f.entries)
	compensated := j.Steps[i].Compensated() || r.willCompensate
	ownEntries := map[string]bool{}
	ahead := false // a compensation waits for the next step or call
	for n := uint64(1); n <= f.h.Count; n++ {
		e := job.ReadEntry(r.a, f.ref, n)
		e.Value = job.Value{}
		f.entries[n] = e
		if name, ok := sideEntryOf(e); ok && r.a.Since(meta.VersionAnswers) {
			ownEntries[name] = true
		}
		switch {
		case e.MayAct() && ownEntries[e.Name]:
			f.reversed[n] = true
		case e.MayAct():
			f.reversed[n] = ahead
			ahead = false
		case e.Kind != job.EntryCompensation || e.Copied || e.Final || !(compensated || e.Spent):
		case e.Undoes == 0 || f.reversed[e.Undoes]: // a loop that registers ahead names its last iteration
			ahead = true
		default:
			f.reversed[e.Undoes] = true
		}
	}
	f.reversed[f.h.Count+1] = ahead
	return f
}

// sideEntryOf returns the name of the step or call that the Go SDK records on behalf of an entry. Neither is an
// effect to keep: one runs a compensation early, and the other sends the link of a question that closes with it.
func sideEntryOf(e *job.Entry) (name string, ok bool) {
	switch e.Kind {
	case job.EntryCompensation:
		return "undo " + e.Name, true
	case job.EntryQuestion:
		return "ask " + e.Name, true
	}
	return "", false
}

func (f journalReader) link(n uint64) record.TaskRef {
	return record.TaskRef{Job: f.ref.Job, Step: f.ref.Step, Shard: n}
}

func (f journalReader) labelOf(e *job.Entry) string {
	return entryLabel(f.in.prefix, f.j, f.ref.Step, e)
}

// keyOf returns the idempotency key of a step.
func (f journalReader) keyOf(e *job.Entry) string {
	function := f.j.Plan.Steps[f.ref.Step].Step
	generation := f.j.TimesUndone(f.family.a, f.ref.Step, function)
	if e.KeyGeneration != 0 {
		generation = e.KeyGeneration - 1
	}
	if carried, ok := f.carriedKeys[f.h.KeySuffix(e.Name, e.Occurrence)]; ok {
		generation = carried
	}
	key := job.IdempotencyKey(f.ref, function.Name, generation)
	if e.Name == "" {
		return key
	}
	return key + f.h.KeySuffix(e.Name, e.Occurrence)
}

// ofWhole lists the effects of a function that would start from its beginning.
func (f journalReader) ofWhole() []Effect {
	all := f.ofEntries(1)
	if f.h.Run > 0 {
		label := f.in.label(f.j, f.ref.Step)
		all = append(all, Effect{Label: label, Why: whyContinued, Certain: true, job: f.j, step: f.ref.Step})
	}
	return all
}

// ofEntries lists the effects of the entries from a given one on, and of what has run after them.
func (f journalReader) ofEntries(from uint64) (all []Effect) {
	for n := from; n <= f.h.Count && f.family.left >= 0; n++ {
		all = append(all, f.ofEntry(n, false)...)
	}
	return append(all, f.ofUnrecorded()...)
}

// ofEntry lists the effects of entry n, if it would run again under a new key or as a new job.
func (f journalReader) ofEntry(n uint64, sameKey bool) []Effect {
	entry := f.entries[n]
	if !entry.MayAct() || f.reversed[n] || entry.NoEffect {
		return nil
	}
	e := Effect{Label: f.labelOf(entry), sameKey: sameKey, job: f.j, step: f.ref.Step, entry: n}
	if entry.Kind == job.EntryStep {
		e.Certain = entry.Succeeded()
		e.Why = whyNotRejected
		if e.Certain {
			e.Why = whySucceeded
		} else { // that of a successful step may be of an earlier generation
			e.Key = f.keyOf(entry)
		}
		return []Effect{e}
	}
	child := f.family.child(f.link(n))
	switch {
	case child != nil:
		return f.family.ofJob(child, scope{prefix: e.Label})
	case entry.Child.IsZero(), entry.Undoable && f.j.Steps[f.ref.Step].Compensated():
		return nil
	}
	return []Effect{ofDeletedChild(e, entry.Child, entry.Succeeded())}
}

// ofUnrecorded returns the step that may have run after the last entry, if any.
func (f journalReader) ofUnrecorded() []Effect {
	n := f.h.Visible() + 1
	e := Effect{sameKey: f.in.sameKeys, job: f.j, step: f.ref.Step, entry: n}
	begun := f.h.BegunStep()
	switch {
	case f.reversed[n]:
		return nil
	case begun != nil:
		step := &job.Entry{Name: begun.Name, Occurrence: begun.Occurrence}
		e.Label = f.labelOf(step)
		e.Key = f.keyOf(step)
		e.Why = "it has begun, and its outcome was not recorded"
	case f.wasInterrupted():
		e.Label = f.in.label(f.j, f.ref.Step)
		e.Key = f.keyOf(new(job.Entry))
		e.Why = fmt.Sprintf("the function was interrupted after entry %d, and may have begun a step "+
			"whose key begins like this one", n-1)
	default:
		return nil
	}
	return []Effect{e}
}

// wasInterrupted reports whether the function's latest attempt ended before its worker could say so.
func (f journalReader) wasInterrupted() bool {
	s := &f.j.Steps[f.ref.Step]
	last, found := job.ReadAttempt(f.family.a, f.ref, s.Tries)
	return found && last.Fence == s.Fence && last.Why.Interrupted()
}
