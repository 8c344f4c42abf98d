package job

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
)

// A job's effects are compensated by a separate job, which package compensation creates. The kernel
// keeps only what it needs to run the steps again: whether they were compensated, and how often.

// CompensationState is the progress of a job's compensation. The numbers are on disk: append only.
type CompensationState uint8

const (
	CompensationRunning CompensationState = 1
	CompensationDone    CompensationState = 2
	CompensationStuck   CompensationState = 3 // the compensation job failed or was canceled; an operator must act
)

var compensationStateNames = [...]string{"", "UNDOING", "UNDONE", "STUCK"}

// String returns the name that users see, or "" for a job that has not been compensated since it
// last ran.
func (s CompensationState) String() string { return compensationStateNames[s] }

// CompensationSuffix ends the name of every compensation workflow. A user's workflow name may also
// end with it.
const CompensationSuffix = ".undo"

// Compensation is the record of a job's compensation.
type Compensation struct {
	By    record.JobID        // the compensation job; zero: it could not be created
	State CompensationState   // 0: the job has not been compensated since it last ran
	Why   string              // the reason for CompensationStuck
	Times []CompensationCount // by step, ascending; from VersionRerun, StepHistory.Epoch counts instead

	// The remaining fields are stored only if Marked is set, which it is from VersionNestedSagas
	// on.

	Marked    bool           // compensated steps are marked in their own records
	Partial   bool           // By compensates some steps, such as the losers of races, and not the whole job
	Requested bool           // the job has succeeded, and its parent wants it compensated
	Reverted  bool           // compensating the whole job has compensated at least one step
	Unsettled bool           // the job has ended, and the JobSettled hook has not run yet
	Count     uint32         // compensation jobs created so far; makes their IDs unique
	Waiter    record.TaskRef // the step of the parent's compensation job that waits for this one

	// UncertainOnly narrows Partial to the tasks that the job has continued without. It is stored
	// only if it is set.
	UncertainOnly bool

	// A long journal is compensated in pages, by one job after another. These fields are zero before
	// meta.VersionUndoPages, and are stored only if one is set.

	Next *CompensationPage // what follows By; nil if By is the last page
	// PartlyReverted is one more than the step of a function that earlier pages have compensated in
	// part, or 0. The step is marked only when its last entry has been compensated.
	PartlyReverted uint32
}

// CompensationPage says where a compensation continues. Steps and entries are taken in reverse order.
type CompensationPage struct {
	Step  uint32   // a function
	Entry uint64   // the last of its entries that is still to be compensated
	Scope []uint64 // if the compensation is Partial: the steps that it covers
}

// KeyKeepsEffects returns the key that marks a job as canceled without compensation. It has no value.
func KeyKeepsEffects(id record.JobID) []byte { return append(record.KeyData(id, record.PartUndo), 'k') }

// KeepsEffects reports whether a job was canceled without compensation, by itself or with an
// ancestor, and has not been retried since.
func KeepsEffects(r Reader, id record.JobID) bool { return r.Get(KeyKeepsEffects(id)) != nil }

// CompensationCount records how often a step was compensated.
type CompensationCount struct{ Step, Times uint32 }

func (u *Compensation) flags() []*bool {
	return []*bool{&u.Partial, &u.Requested, &u.Reverted, &u.Unsettled}
}

func (u *Compensation) Encode() []byte {
	e := record.NewEncoder(64 + len(u.Why) + 4*len(u.Times))
	e.Raw(u.By[:])
	e.Byte(byte(u.State))
	e.Str(u.Why)
	e.Uint(uint64(len(u.Times)))
	for _, n := range u.Times {
		e.Uint(uint64(n.Step))
		e.Uint(uint64(n.Times))
	}
	if u.Marked {
		for _, flag := range u.flags() {
			e.Bool(*flag)
		}
		e.Uint(uint64(u.Count))
		e.Raw(u.Waiter.Job[:])
		e.Uint(uint64(u.Waiter.Step))
	}
	paged := u.Next != nil || u.PartlyReverted != 0
	if u.UncertainOnly || paged {
		e.Bool(u.UncertainOnly)
	}
	if paged {
		e.Uint(uint64(u.PartlyReverted))
	}
	if page := u.Next; page != nil {
		e.Uint(uint64(page.Step))
		e.Uint(page.Entry)
		e.Uints(page.Scope)
	}
	return e
}

func DecodeCompensation(b []byte) *Compensation {
	d := record.NewDecoder("undoing", b)
	u := new(Compensation)
	copy(u.By[:], d.Raw(len(u.By)))
	u.State = CompensationState(d.Byte())
	u.Why = d.Str()
	for n := d.Uint(); n > 0 && !d.Bad; n-- {
		u.Times = append(u.Times, CompensationCount{Step: d.U32(), Times: d.U32()})
	}
	u.Marked = len(d.Rest) > 0 && !d.Bad
	if u.Marked {
		for _, flag := range u.flags() {
			*flag = d.Bool()
		}
		u.Count = d.U32()
		copy(u.Waiter.Job[:], d.Raw(len(u.Waiter.Job)))
		u.Waiter.Step = d.U32()
		u.UncertainOnly = len(d.Rest) > 0 && d.Bool()
	}
	if len(d.Rest) > 0 && !d.Bad {
		u.PartlyReverted = d.U32()
	}
	if len(d.Rest) > 0 && !d.Bad {
		u.Next = &CompensationPage{Step: d.U32(), Entry: d.Uint(), Scope: d.Uints()}
	}
	d.End()
	return u
}

// ReadCompensation returns a job's compensation record, or nil if it has none.
func ReadCompensation(r Reader, id record.JobID) *Compensation {
	if b := r.Get(record.KeyData(id, record.PartUndo)); b != nil {
		return DecodeCompensation(bytes.Clone(b))
	}
	return nil
}

// Find returns the position of a step in Times, or where to insert it, and whether it is present.
func (u *Compensation) Find(step uint32) (i int, ok bool) {
	return slices.BinarySearchFunc(u.Times, step, func(n CompensationCount, s uint32) int { return cmp.Compare(n.Step, s) })
}

// TimesUndone returns the generation of a step's side effects, which is part of its idempotency
// key. It grows when the step is compensated or reset, and when the job continues as new, so that
// external systems do not mistake the next execution for a duplicate.
func (j *Job) TimesUndone(r Reader, step uint32, s *dag.Step) uint32 {
	if j.Round == 0 && !(j.InputChanged && s.Kind == dag.StepTask) { // only a change gives a new key without a retry
		return 0
	}
	before := ReadRunInfo(r, j.ID).Round // each continue-as-new run has its own side effects
	before += j.Steps[step].Epoch
	if s.Undo == nil {
		return before
	}
	if u := ReadCompensation(r, j.ID); u != nil {
		if i, ok := u.Find(step); ok {
			return before + u.Times[i].Times
		}
	}
	return before
}

// IdempotencyKey returns what sdk.Key returns to a task of the named step. generation is the result
// of TimesUndone.
func IdempotencyKey(ref record.TaskRef, step string, generation uint32) string {
	key := fmt.Sprintf("%s/%s/%d", ref.Job, step, ref.Shard)
	if generation > 0 {
		key += fmt.Sprintf("/%d", generation)
	}
	return key
}

// compensatedUnmarked reports whether a step was covered by a finished compensation that did not
// mark its steps (see Compensation.Marked). It may wrongly report true for a step that had no
// effect in the latest run, which is harmless.
func (u *Compensation) compensatedUnmarked(j *Job, step uint32) bool {
	doneUnmarked := u != nil && !u.Marked && u.State == CompensationDone
	if !doneUnmarked || j.Steps[step].State == record.TaskSuccess {
		return false
	}
	_, ok := u.Find(step)
	return ok
}

// DueForWhole reports whether all of j is to be compensated, and not only some steps.
func (u *Compensation) DueForWhole(j *Job) bool {
	return j.State.Ended() && (j.State != record.JobSuccess || u.Requested)
}

// Unsettled reports whether a job has ended but the JobSettled hook is waiting for its
// compensation.
func Unsettled(r Reader, id record.JobID) bool {
	u := ReadCompensation(r, id)
	return u != nil && u.Unsettled
}

// MayRetry rejects the retry of a job whose compensation has not finished. u may be nil. The
// messages are stored when a parent retries a child job, so changing them needs a new cluster
// version.
func (u *Compensation) MayRetry(id record.JobID) *refusal.Refusal {
	switch {
	case u == nil || u.State == 0 || u.State == CompensationDone:
		return nil
	case u.Marked && u.State == CompensationRunning:
		return refusal.New(refusal.CodeConflict, "job %s is being compensated by job %s: retry it when that has finished", id, u.By)
	case u.Marked && u.By.IsZero():
		return refusal.New(refusal.CodeConflict, "job %s could not be compensated: %s. Submit a new job in its place", id, u.Why)
	case u.Marked:
		return refusal.New(refusal.CodeConflict,
			"the compensation of job %s is stuck: retry its compensation job %s first. If that was deleted, `fanfold job fork %[1]s` starts a new job",
			id, u.By)
	case u.State == CompensationRunning:
		return refusal.New(refusal.CodeConflict, "job %s is being undone by job %s: retry it when that has ended", id, u.By)
	case u.By.IsZero():
		return refusal.New(refusal.CodeConflict, "job %s could not be undone: %s. Submit a new job in its place", id, u.Why)
	}
	return refusal.New(refusal.CodeConflict,
		"job %s was not undone: retry job %s first, which does it. If that was deleted, `fanfold job fork %[1]s` begins a new one", id, u.By)
}

// AwaitsCompensation reports whether the compensation of a job is running or stuck.
func AwaitsCompensation(r Reader, id record.JobID) bool {
	u := ReadCompensation(r, id)
	return u != nil && (u.State == CompensationRunning || u.State == CompensationStuck)
}

// MayRunAgain reports whether tasks of an ended job may still run: it can be retried, or its
// compensation is running or stuck.
func MayRunAgain(r Reader, j *Job) bool {
	return j.State != record.JobSuccess || AwaitsCompensation(r, j.ID)
}
