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

// Undoing is the record of a job that was undone.
type Undoing struct {
	By    record.JobID // the job that does it, or did; zero: it could not be made
	State UndoState    // 0: the job runs again
	Why   string       // STUCK
	Times []Undone     // by step, ascending
}

// Undone is how often a step was undone.
type Undone struct{ Step, Times uint32 }

func (u *Undoing) Encode() []byte {
	e := record.NewEncoder(32 + len(u.Why) + 4*len(u.Times))
	e.Raw(u.By[:])
	e.Byte(byte(u.State))
	e.Str(u.Why)
	e.Uint(uint64(len(u.Times)))
	for _, n := range u.Times {
		e.Uint(uint64(n.Step))
		e.Uint(uint64(n.Times))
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

// Undid marks a step as undone.
func (t *Tx) Undid(j *Job, u *Undoing, step uint32) {
	i, ok := u.find(step)
	if !ok {
		u.Times = slices.Insert(u.Times, i, Undone{Step: step})
	}
	u.Times[i].Times++
	if s := &j.Steps[step]; s.State == record.TaskSuccess || s.State == record.TaskCanceled {
		s.set(j.Ref(step), record.TaskUndone)
		j.touch(step)
		t.Saw(j)
	}
}

// clearStep removes what a step has left, which runs anew: its results, and for a map or fold all that it counts.
func (t *Tx) clearStep(j *Job, i uint32) {
	drop := func(part byte) {
		prefix := record.BigEndian.AppendUint32(record.KeyData(j.ID, part), i)
		t.Scan(prefix, func(k, v []byte) bool {
			if part == record.PartResult {
				j.Bytes -= DecodeResult(v).Value.Size()
				j.Dirty = true
			}
			t.Del(k)
			t.Spend(KeyCost)
			return true
		})
	}
	if j.result != nil {
		j.Bytes -= DecodeResult(j.result).Value.Size()
		j.result, j.Dirty = nil, true
	}
	drop(record.PartResult)
	if j.Plan.Steps[i].Plain() {
		return
	}
	t.eachTask(j.ID, i, func(ref record.TaskRef, _ *Task) { t.dropTask(ref) })
	drop(record.PartNode)
	t.Group(j, i) // makes room
	j.groups[i] = nil
	t.Del(record.KeyGroup(j.ID, i))
	delete(t.M.lists, j.Ref(i))
}

// begunAnew reports whether a step that did not succeed has to begin anew with a retry: it was undone, or it folds what was.
func (j *Job) begunAnew(i uint32, anew map[uint32]bool) bool {
	s := j.Plan.Steps[i].Step
	return j.Steps[i].State == record.TaskUndone || s.Kind == dag.StepFold && s.Input.Op == dag.OpStep && anew[uint32(s.Input.StepID())]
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
