package kernel

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/record"
)

// What a job has done is undone by another job, which the feature of that name makes. The kernel knows what the next run of the steps needs:
// that they were undone, and how often.

// UndoState is how far the undoing of a job is. The numbers are on disk: append only.
type UndoState uint8

const (
	UndoRuns  UndoState = 1
	UndoDone  UndoState = 2
	UndoStuck UndoState = 3 // the job that undoes has failed, or was canceled: a person has to see to it
)

// UndoSuffix ends the name of each workflow that undoes another; a user's may end so too.
const UndoSuffix = ".undo"

var undoStateNames = [...]string{"", "UNDOING", "UNDONE", "STUCK"}

// String is the name that users see; "" for a job that was not undone since it last ran.
func (s UndoState) String() string { return undoStateNames[s] }

// Undoing is the record of a job's compensation.
type Undoing struct {
	By    record.JobID // the compensation job; zero: it could not be created
	State UndoState    // 0: nothing is compensated that the job would miss
	Why   string       // STUCK
	Times []Undone     // by step, ascending; only counted below VersionRerun, see stepHistory.epoch

	// The rest is stored from VersionNestedSagas, when Marked is set.

	Marked    bool           // compensated steps are marked in their own records
	Partial   bool           // By compensates the losers of races, not the whole job
	Requested bool           // the job has succeeded, and its parent wants it compensated
	Reverted  bool           // compensating the whole job has compensated at least one step
	Unsettled bool           // the job has ended, and JobSettled is still to be called
	Count     uint32         // compensation jobs created so far; it makes their ids differ
	Waiter    record.TaskRef // the step of the parent's compensation job that waits for this one
}

// Undone is how often a step was undone.
type Undone struct{ Step, Times uint32 }

func (u *Undoing) flags() []*bool {
	return []*bool{&u.Partial, &u.Requested, &u.Reverted, &u.Unsettled}
}

func (u *Undoing) Encode() []byte {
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

func DecodeUndoing(b []byte) *Undoing {
	d := record.NewDecoder("undoing", b)
	u := new(Undoing)
	copy(u.By[:], d.Raw(len(u.By)))
	u.State = UndoState(d.Byte())
	u.Why = d.Str()
	for n := d.Uint(); n > 0 && !d.Bad; n-- {
		u.Times = append(u.Times, Undone{Step: d.U32(), Times: d.U32()})
	}
	if u.Marked = len(d.B) > 0 && !d.Bad; u.Marked {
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

// UndoingOf reads how a job was undone; nil: it never was.
func UndoingOf(r reader, id record.JobID) *Undoing {
	if b := r.Get(record.KeyData(id, record.PartUndo)); b != nil {
		return DecodeUndoing(bytes.Clone(b))
	}
	return nil
}

// SetUndoing writes it.
func (t *Tx) SetUndoing(id record.JobID, u *Undoing) {
	t.Set(record.KeyData(id, record.PartUndo), u.Encode())
}

func (u *Undoing) find(step uint32) (i int, ok bool) {
	return slices.BinarySearchFunc(u.Times, step, func(n Undone, s uint32) int { return cmp.Compare(n.Step, s) })
}

// TimesUndone is how often a step was undone: its effect of then is gone, so that it has to have another name in the world. It goes on counting
// where a job starts itself anew.
func (j *Job) TimesUndone(r reader, step uint32, s *dag.Step) uint32 {
	if j.Round == 0 {
		return 0
	}
	before := TurnOf(r, j.ID).round // and the next run of a job has other effects than the last one
	before += j.Steps[step].epoch
	if s.Undo == nil {
		return before
	}
	if u := UndoingOf(r, j.ID); u != nil {
		if i, ok := u.find(step); ok {
			return before + u.Times[i].Times
		}
	}
	return before
}

// Undid marks a step as compensated, or a finally step as run by the compensation job.
func (t *Tx) Undid(j *Job, u *Undoing, step uint32) {
	if t.Since(VersionRerun) {
		t.markStep(j, step, markCompensated)
	} else {
		i, ok := u.find(step)
		if !ok {
			u.Times = slices.Insert(u.Times, i, Undone{Step: step})
		}
		u.Times[i].Times++
	}
	s := &j.Steps[step]
	if (s.State == record.TaskSuccess || s.State == record.TaskCanceled) && !j.Plan.Steps[step].Step.Finally {
		s.set(j.Ref(step), record.TaskUndone)
		j.touch(step)
		t.Saw(j)
	}
}

// compensatedUnmarked reports whether a compensation that finished below VersionRerun covered a
// step. It errs towards true for a step that had no effect this time, which is harmless.
func (u *Undoing) compensatedUnmarked(j *Job, step uint32) bool {
	if u == nil || u.Marked || u.State != UndoDone || j.Steps[step].State == record.TaskSuccess {
		return false
	}
	_, ok := u.find(step)
	return ok
}

// adoptCompensation moves such a compensation into the marks of its steps. It has already counted
// their new idempotency keys, which starting clean is about to do again.
func (t *Tx) adoptCompensation(j *Job, history []dag.StepHistory) {
	u := UndoingOf(t, j.ID)
	if u == nil || u.Marked || u.State != UndoDone {
		return
	}
	for n := range u.Times {
		if i := u.Times[n].Step; history[i].Compensated {
			u.Times[n].Times--
			t.markStep(j, i, markCompensated)
		}
	}
	u.Marked = true
	t.SetUndoing(j.ID, u)
}

// Compensating reports whether a compensation job of j is running.
func (t *Tx) Compensating(j *Job) bool {
	if !j.Plan.Graph.Compensable() {
		return false
	}
	u := UndoingOf(t, j.ID)
	return u != nil && u.State == UndoRuns
}

// Compensated reports whether an ended job's steps were compensated, so that its result, if it
// has one, no longer stands.
func (t *Tx) Compensated(j *Job) bool {
	if !j.Plan.Graph.Compensable() {
		return false
	}
	u := UndoingOf(t, j.ID)
	return u != nil && u.State == UndoDone && (u.Reverted || !u.Marked)
}

// Unsettled reports whether a job has ended and JobSettled still waits for its compensation.
func Unsettled(r reader, id record.JobID) bool {
	u := UndoingOf(r, id)
	return u != nil && u.Unsettled
}

// Settle tells the features that an ended job's compensation has finished or is stuck.
func (t *Tx) Settle(j *Job) { t.M.features.JobSettled(t, j) }

// TakeLosers returns the losing steps of the races that were decided since the last call, by step.
// It returns nil if there are no such races.
func (t *Tx) TakeLosers(j *Job) (lost []bool) {
	var history []dag.StepHistory
	t.M.Did.Steps += len(j.Steps)
	for i := range j.Steps {
		s, step := &j.Steps[i], j.Plan.Steps[i].Step
		if step.Kind != dag.StepSome || !Done(s.State) || s.marked(markLosersHandled) {
			continue
		}
		if history == nil {
			history, lost = t.history(j), make([]bool, len(j.Steps))
		}
		t.markStep(j, uint32(i), markLosersHandled)
		for _, loser := range j.Plan.Graph.Losers(dag.StepID(i), history) {
			// An outer race has the losers of its inner races again.
			if j.Plan.Steps[loser].Step.Compensable() && !j.Steps[loser].marked(markLosersHandled) {
				t.markStep(j, uint32(loser), markLosersHandled)
				lost[loser] = true
			}
		}
	}
	return lost
}

// Draining reports whether a worker still runs a canceled or timed-out attempt of a job or of one
// of its child jobs. What such an attempt does must not come after the job's compensation.
func (t *Tx) Draining(id record.JobID) bool { return len(t.DrainingJobs(id)) > 0 }

// DrainingJobs lists the jobs that make Draining true. Whoever waits for them across a purge has to
// keep this list, because the link from a child to its parent is purged too.
func (t *Tx) DrainingJobs(id record.JobID) []record.JobID {
	var jobs []record.JobID
	t.M.Did.Visits += len(t.M.sessions)
	for _, s := range t.M.sessions { // Order-independent: sorted below.
		for _, l := range s.leases { // Order-independent: sorted below.
			if l.Revoked {
				jobs = append(jobs, l.Ref.Job)
			}
		}
	}
	slices.SortFunc(jobs, func(a, b record.JobID) int { return bytes.Compare(a[:], b[:]) })
	return slices.DeleteFunc(slices.Compact(jobs), func(holder record.JobID) bool {
		if holder == id {
			return false
		}
		for j := t.Job(holder); j != nil; j = t.attachedParent(j) {
			if j.ID == id {
				return false
			}
		}
		return true
	})
}

// Loose reports whether a worker still runs a part of a job that has ended.
func (t *Tx) Loose(id record.JobID) bool {
	t.loosenAll(func(x *stretch) bool { return x.ref.Job == id })
	t.M.Did.Visits += len(t.M.sessions)
	for _, s := range t.M.sessions { // Order-independent: tests whether any lease matches.
		for _, l := range s.leases { // Order-independent: as above.
			if l.Ref.Job == id {
				return true
			}
		}
	}
	return false
}

// Took reports whether a task has had an effect, as far as the cluster knows. known: it has succeeded. A task of which every attempt has
// returned an error has had none.
func (t *Tx) Took(j *Job, ref record.TaskRef) (effect, known bool) {
	if b := j.ResultOf(t, ref); b != nil {
		if r := DecodeResult(b); !r.Dead {
			return true, true
		}
	}
	low := record.KeyAttempts(ref)
	t.Ascend(low, record.PrefixEnd(low), AttemptsKept+1, func(k, v []byte) {
		if _, n := record.ParseAttempt(k); n == StepErrorNumber {
			return
		}
		switch a := DecodeAttempt(bytes.Clone(v)); {
		case a.Round != j.Round:
		case a.Why == EndTimeout, a.Why == EndSilent, a.Why == EndWorkerLost, a.Why == EndReleased, a.Why == EndCanceled:
			effect = true
		}
	})
	return effect, false
}

// EachBegun calls f for the items of a map that were begun, with their inputs, until f returns false.
func (t *Tx) EachBegun(j *Job, step uint32, f func(ref record.TaskRef, item []byte) bool) error {
	g := t.Group(j, step)
	if g == nil {
		return nil
	}
	t.flushGroups(j)
	l, err := j.source(t.M, t).inputList(step)
	if err != nil {
		return err
	}
	var at dag.Cursor
	for n := range g.Next {
		item, next, ok, err := l.Next(at)
		if err != nil || !ok {
			return err
		}
		at = next
		t.Spend(KeyCost + len(item)/ReadPerCost)
		if !f(record.TaskRef{Job: j.ID, Step: step, Shard: n}, item) {
			return nil
		}
	}
	return nil
}

// MayRetry rejects the retry of a job whose compensation has not finished. u may be nil. The texts
// reach the state when a parent retries a child job, so they cannot change without a version.
func (u *Undoing) MayRetry(id record.JobID) *Refusal {
	switch {
	case u == nil || u.State == 0 || u.State == UndoDone:
		return nil
	case u.Marked && u.State == UndoRuns:
		return Refuse(CodeConflict, "job %s is being compensated by job %s: retry it when that has finished", id, u.By)
	case u.Marked && u.By.IsZero():
		return Refuse(CodeConflict, "job %s could not be compensated: %s. Submit a new job in its place", id, u.Why)
	case u.Marked:
		return Refuse(CodeConflict, "the compensation of job %s is stuck: retry its compensation job %s first. If that was deleted, `fanfold job fork %[1]s` starts a new job", id, u.By)
	case u.State == UndoRuns:
		return Refuse(CodeConflict, "job %s is being undone by job %s: retry it when that has ended", id, u.By)
	case u.By.IsZero():
		return Refuse(CodeConflict, "job %s could not be undone: %s. Submit a new job in its place", id, u.Why)
	}
	return Refuse(CodeConflict, "job %s was not undone: retry job %s first, which does it. If that was deleted, `fanfold job fork %[1]s` begins a new one", id, u.By)
}
