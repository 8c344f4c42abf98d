package job

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// Repair is what an operator gives a retry in order to correct a job.
type Repair struct {
	Input    []byte   // the corrected input, as JSON; empty if there is none
	Step     string   // the step that gets Input; "" stands for the job
	NoEffect []string // labels of the steps that the operator has found to have had no effect
	// Answers has the operator's other answers. It is not stored here, but at KeyAnswers.
	Answers *fsmpb.Answers
}

// KeyPendingRepair returns the key of the Repair that a child job gets when its parent resumes it.
func KeyPendingRepair(id record.JobID) []byte {
	return append(record.KeyData(id, record.PartOther), 'p')
}

// KeyCorrected returns the key that marks an input at KeyInputOverride as that of a Repair.
func KeyCorrected(id record.JobID, step uint32) []byte {
	return append(KeyInputOverride(id, step), 'c')
}

func (r *Repair) Encode() []byte {
	e := record.NewEncoder(16 + len(r.Input) + len(r.Step))
	e.Bytes(r.Input)
	e.Str(r.Step)
	e.Strs(r.NoEffect)
	return e
}

// PendingRepair returns the repair that waits for a job to be resumed. It is zero if there is none.
func (j *Job) PendingRepair(r Reader) (pending Repair) {
	if !j.InputChanged {
		return pending
	}
	if b := r.Get(KeyPendingRepair(j.ID)); b != nil {
		d := record.NewDecoder("pending repair", bytes.Clone(b))
		pending = Repair{Input: d.Bytes(), Step: d.Str(), NoEffect: d.Strs()}
		d.End()
	}
	return pending
}

// JournalRepair is what a repair does to a journal, after the cut that every retry makes.
type JournalRepair struct {
	// Gaps are the entries that the function records again, ascending. The others are kept.
	Gaps []uint64
	// SkippableAfter is the first gap whose failure the function had handled, or 0. What follows it may
	// have been the function's reaction to that failure.
	SkippableAfter uint64
	NewKeys        bool   // the function gets a new generation of idempotency keys
	RunInput       []byte // replaces the input of a run after continue-as-new, unless it is nil
}

// IsGap reports whether entry n is still to be recorded again.
func (h *Journal) IsGap(n uint64) bool {
	_, ok := slices.BinarySearch(h.Gaps, n)
	return ok
}

// Visible returns how many entries a worker sees, which are those before the first gap.
func (h *Journal) Visible() uint64 {
	if len(h.Gaps) > 0 {
		return h.Gaps[0] - 1
	}
	return h.Count
}

// ForWorker returns the header as a worker sees it. A step at the first gap counts as begun, so that a
// strict function runs no other step there: that could be a kept one, which it cannot see.
func (h *Journal) ForWorker(r Reader, step record.TaskRef) *Journal {
	if len(h.Gaps) == 0 {
		return h
	}
	seen := *h
	seen.Count = h.Visible()
	if e := ReadEntry(r, step, h.Gaps[0]); e.Kind == EntryStep {
		seen.Begun = &StepID{Name: e.Name, Occurrence: e.Occurrence}
	}
	return &seen
}

// KeySuffix returns what the SDK adds to the idempotency key of a function for one of its steps.
func (h *Journal) KeySuffix(step string, occurrence uint64) string {
	suffix := fmt.Sprintf("#%s#%d", step, occurrence)
	if h.Run > 0 {
		return fmt.Sprintf("@%d%s", h.Run, suffix)
	}
	return suffix
}

// EntryLabel is how commands name an entry.
func EntryLabel(name string, occurrence uint64) string {
	if occurrence > 1 {
		return fmt.Sprintf("%s#%d", name, occurrence)
	}
	return name
}

// Succeeded reports whether the entry has finished without an error.
func (x *Entry) Succeeded() bool { return x.Finished() && x.Err == nil }

// IsNow reports whether the entry is from durable.Now, which has no effect.
func (x *Entry) IsNow() bool { return x.Kind == EntryStep && x.Name == "now" }

// MayAct reports whether the entry is a step or call, and so may have an effect.
func (x *Entry) MayAct() bool { return x.Kind == EntryCall || (x.Kind == EntryStep && !x.IsNow()) }

// AllAnswers returns Answers with NoEffect.
func (r *Repair) AllAnswers() *fsmpb.Answers {
	return &fsmpb.Answers{NoEffect: r.NoEffect, SameKey: r.Answers.GetSameKey(), Repeat: r.Answers.GetRepeat()}
}
