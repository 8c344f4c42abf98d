package uncertaineffect

import (
	"fmt"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// Suppose that a function books a flight and then a car, and registers each compensation after its
// step. If the car's response is lost, or the job is canceled meanwhile, only the flight is
// compensated. The cluster cannot know whether the function would have registered anything for the
// car. But it has seen the function do that for the flight, so it lists the car's step rather than
// report the job as fully compensated.
//
// A retry removes the step's entry and changes its key, and the car is still booked. So the note has
// the step's name and key itself.

func encodeLate(o Outcome, step, key string) []byte {
	e := record.NewEncoder(8 + len(step) + len(key))
	e.Byte(byte(o))
	e.Str(step)
	e.Str(key)
	return e
}

// noteLate notes the step or call whose entry is, or would have been, at.Shard.
func noteLate(t *txn.Tx, j *job.Job, at record.TaskRef, o Outcome, name, key string) {
	t.Spend(txn.KeyCost)
	t.Set(keyNote(t, j, at), encodeLate(o, name, key))
}

func noteStep(t *txn.Tx, j *job.Job, at record.TaskRef, h *job.Journal, o Outcome, step job.StepID) {
	function := j.Plan.Steps[at.Step].Step
	key := job.IdempotencyKey(j.Ref(at.Step), function.Name, j.TimesUndone(t, at.Step, function))
	noteLate(t, j, at, o, step.Name, key+h.KeySuffix(step.Name, step.Occurrence))
}

// StepMissed notes the step e at entry at.Shard, for which a function has registered a compensation by
// the key of the next step with that name.
func StepMissed(t *txn.Tx, j *job.Job, at record.TaskRef, h *job.Journal, e *job.Entry) {
	noteStep(t, j, at, h, Missed, job.StepID{Name: e.Name, Occurrence: e.Occurrence})
}

// CallEnded notes the call e at entry at.Shard, which has failed or is about to be canceled, if its
// function registers compensations late and nothing else would compensate it. cause may be nil.
func CallEnded(t *txn.Tx, j *job.Job, at record.TaskRef, h *job.Journal, e *job.Entry, cause *fsmpb.Error) {
	if !h.CompensatesLate || e.Child.IsZero() {
		return
	}
	child := t.Job(e.Child)
	if child == nil || child.Plan.Graph.Compensable() || registeredAhead(t, j.Ref(at.Step), at.Shard) {
		return
	}
	key := ""
	if task := &child.Plan.Steps[0]; len(child.Steps) == 1 && task.Plain() {
		tk := &child.Steps[0].Task
		failedAtOnce := tk.State == record.TaskDead && tk.Attempts == 1 && tk.Crashes == 0 && child.Round == 0
		stated := child.Steps[0].OnlyRejected()
		rejected := failedAtOnce && task.Retry.MaxAttempts > 1 && cause != nil && RejectsIn(t, cause, stated)
		if neverRan := tk.Fence == (record.Fence{}); neverRan || rejected {
			return
		}
		key = job.IdempotencyKey(child.Ref(0), task.Step.Name, child.TimesUndone(t, 0, task.Step))
	}
	noteLate(t, j, at, Unregistered, e.Name, key)
}

// functionStopped notes the step that an interrupted function may have been running, or had just
// recorded, and its running calls.
func functionStopped(t *txn.Tx, j *job.Job, function record.TaskRef) {
	if !t.Since(meta.VersionLateCompensations) {
		return
	}
	t.Spend(txn.KeyCost)
	h := job.ReadJournal(t, function)
	if !h.CompensatesLate || h.Undoable == 0 || h.Count == 0 {
		return
	}
	at := function
	for _, n := range h.Running {
		t.Spend(txn.KeyCost)
		at.Shard = n
		CallEnded(t, j, at, h, job.ReadEntry(t, function, n), nil)
	}
	tk := &j.Steps[function.Step].Task
	hasRunSinceWait := tk.State == record.TaskStarted || tk.Attempts+tk.Crashes > 0 || h.BegunStep() != nil
	wasWaiting := len(h.Awaited) > 0 || h.AwaitsRoom
	last := job.ReadEntry(t, function, h.Count)
	endsWithStep := last.Kind == job.EntryStep && last.Err == nil
	isIdle := wasWaiting && !hasRunSinceWait && !endsWithStep
	if isIdle || registeredAhead(t, function, h.Count+1) {
		return
	}
	at.Shard = h.Count + 1
	if begun := h.BegunStep(); begun != nil {
		noteStep(t, j, at, h, Unregistered, *begun)
	} else {
		noteLate(t, j, at, Unregistered, "", "")
	}
}

// CompensationRegistered deletes the note of the step or call at entry at.Shard, for which the function has
// registered a compensation although it failed.
func CompensationRegistered(t *txn.Tx, j *job.Job, at record.TaskRef) {
	t.Spend(txn.KeyCost)
	key := keyNote(t, j, at)
	if value := t.Get(key); value != nil && decodeValue(value).outcome == Unregistered {
		t.Del(key)
	}
}

// overtaken reports whether a function has continued successfully after the interruption that a note
// records. Precondition: the note belongs to the function's current keys.
func overtaken(r job.Reader, j *job.Job, n note) bool {
	function := j.Ref(n.ref.Step)
	if n.ref.Shard > job.ReadJournal(r, function).Count {
		state := j.Steps[n.ref.Step].State
		return !state.Ended() || state == record.TaskSuccess
	}
	e := job.ReadEntry(r, function, n.ref.Shard)
	if e.Kind == job.EntryCall {
		return e.Finished() && e.Err == nil
	}
	return e.Kind != job.EntryStep || e.Err == nil
}

// describeLate is describe for a note whose outcome isLate.
func describeLate(r job.Reader, j *job.Job, step *dag.Step, n note) (Task, bool) {
	task := Task{Job: j.ID, Step: step.Name + "/" + n.step, Key: n.key, Outcome: n.outcome}
	if n.step == "" {
		task.Step += fmt.Sprintf("(stopped at entry %d)", n.ref.Shard-1)
	}
	if n.generation != j.TimesUndone(r, n.ref.Step, step) {
		return task, true
	}
	// A job that succeeds may well ignore a failed step, and claims no compensation.
	rollsBack := j.Steps[n.ref.Step].Compensated() || (j.State.Ended() && j.State != record.JobSuccess)
	return task, rollsBack && (n.outcome == Missed || !overtaken(r, j, n))
}
