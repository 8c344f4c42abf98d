package job

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/record"
)

// What a job has done is undone by another job, which the feature of that name makes. The kernel knows what the next run of the steps needs:
// that they were undone, and how often.

// CompensationState is how far the undoing of a job is. The numbers are on disk: append only.
type CompensationState uint8

const (
	CompensationRunning CompensationState = 1
	CompensationDone    CompensationState = 2
	CompensationStuck   CompensationState = 3 // the job that undoes has failed, or was canceled: a person has to see to it
)

var compensationStateNames = [...]string{"", "UNDOING", "UNDONE", "STUCK"}

// String is the name that users see; "" for a job that was not undone since it last ran.
func (s CompensationState) String() string { return compensationStateNames[s] }

// CompensationSuffix ends the name of each workflow that undoes another; a user's may end so too.
const CompensationSuffix = ".undo"

// Compensation is the record of a job's compensation.
type Compensation struct {
	By    record.JobID        // the compensation job; zero: it could not be created
	State CompensationState   // 0: nothing is compensated that the job would miss
	Why   string              // STUCK
	Times []CompensationCount // by step, ascending; only counted below VersionRerun, see StepHistory.Epoch

	// The rest is stored from VersionNestedSagas, when Marked is set.

	Marked    bool           // compensated steps are marked in their own records
	Partial   bool           // By compensates the losers of races, not the whole job
	Requested bool           // the job has succeeded, and its parent wants it compensated
	Reverted  bool           // compensating the whole job has compensated at least one step
	Unsettled bool           // the job has ended, and JobSettled is still to be called
	Count     uint32         // compensation jobs created so far; it makes their ids differ
	Waiter    record.TaskRef // the step of the parent's compensation job that waits for this one
}

// CompensationCount is how often a step was undone.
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
	u.Marked = len(d.B) > 0 && !d.Bad
	if u.Marked {
		for _, flag := range u.flags() {
			*flag = d.Bool()
		}
		u.Count = d.U32()
		copy(u.Waiter.Job[:], d.Raw(len(u.Waiter.Job)))
		u.Waiter.Step = d.U32()
	}
	d.End()
	return u
}

// ReadCompensation reads how a job was undone; nil: it never was.
func ReadCompensation(r Reader, id record.JobID) *Compensation {
	if b := r.Get(record.KeyData(id, record.PartUndo)); b != nil {
		return DecodeCompensation(bytes.Clone(b))
	}
	return nil
}

func (u *Compensation) Find(step uint32) (i int, ok bool) {
	return slices.BinarySearchFunc(u.Times, step, func(n CompensationCount, s uint32) int { return cmp.Compare(n.Step, s) })
}

// TimesUndone is how often a step was undone: its effect of then is gone, so that it has to have another name in the world. It goes on counting
// where a job starts itself anew.
func (j *Job) TimesUndone(r Reader, step uint32, s *dag.Step) uint32 {
	if j.Round == 0 {
		return 0
	}
	before := ReadRunInfo(r, j.ID).Round // and the next run of a job has other effects than the last one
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

// compensatedUnmarked reports whether a compensation that finished below VersionRerun covered a
// step. It errs towards true for a step that had no effect this time, which is harmless.
func (u *Compensation) compensatedUnmarked(j *Job, step uint32) bool {
	if u == nil || u.Marked || u.State != CompensationDone || j.Steps[step].State == record.TaskSuccess {
		return false
	}
	_, ok := u.Find(step)
	return ok
}

// Unsettled reports whether a job has ended and JobSettled still waits for its compensation.
func Unsettled(r Reader, id record.JobID) bool {
	u := ReadCompensation(r, id)
	return u != nil && u.Unsettled
}

// MayRetry rejects the retry of a job whose compensation has not finished. u may be nil. The texts
// reach the state when a parent retries a child job, so they cannot change without a version.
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
