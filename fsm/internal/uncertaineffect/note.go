package uncertaineffect

import (
	"bytes"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// Outcome is why a task may have had an effect. The numbers are on disk: append only.
type Outcome uint8

const (
	// Failed means that every attempt returned an error, which may have been a lost response.
	Failed Outcome = 1
	// Unknown means that an attempt was interrupted, or that the task was ended between two attempts.
	Unknown Outcome = 2
	// FunctionCaught means that a graph has continued without a function that has compensations. It
	// occurs only in lists.
	FunctionCaught Outcome = 3
	// Unexamined stands for the tasks that were too many for an Inference. It occurs only in lists.
	Unexamined Outcome = 4
	// Unregistered means that a function's step failed or was stopped before the function could
	// register its compensation; see late.go.
	Unregistered Outcome = 5
	// Missed means that the compensation for a function's step came after it, and so has another key.
	Missed Outcome = 6
)

// isLate reports whether an outcome is one of late.go, which no compensation covers.
func (o Outcome) isLate() bool { return o == Unregistered || o == Missed }

// keyNotes returns the prefix of a job's notes. The step, the generation of its idempotency key and
// the item follow. For a function, the item is the number of a journal entry.
func keyNotes(id record.JobID) []byte { return append(record.KeyData(id, record.PartUndo), 'o') }

// keyStep returns the prefix of the notes that belong to a step's current idempotency keys.
func keyStep(r job.Reader, j *job.Job, step uint32) []byte {
	return keyGeneration(j.ID, step, j.TimesUndone(r, step, j.Plan.Steps[step].Step))
}

func keyGeneration(id record.JobID, step, generation uint32) []byte {
	key := record.BigEndian.AppendUint32(keyNotes(id), step)
	return record.BigEndian.AppendUint32(key, generation)
}

func keyNote(r job.Reader, j *job.Job, ref record.TaskRef) []byte {
	return record.BigEndian.AppendUint64(keyStep(r, j, ref.Step), ref.Shard)
}

// note is a decoded note with the parts of its key.
type note struct {
	ref        record.TaskRef
	generation uint32
	outcome    Outcome
	// If the outcome isLate: the name of the function's step or call, and its idempotency key. Each is
	// "" if the cluster does not know it.
	step, key string
}

func encodeNote(o Outcome) []byte {
	e := record.NewEncoder(2)
	e.Byte(byte(o))
	return e
}

// decodeValue returns a note without the parts of its key.
func decodeValue(value []byte) (n note) {
	d := record.NewDecoder("uncertain outcome", value)
	n.outcome = Outcome(d.Byte())
	if n.outcome.isLate() {
		n.step = d.Str()
		n.key = d.Str()
	}
	d.End()
	return n
}

func decodeNote(id record.JobID, key, value []byte) note {
	rest := bytes.TrimPrefix(key, keyNotes(id))
	n := decodeValue(value)
	n.ref = record.TaskRef{Job: id, Step: record.BigEndian.Uint32(rest), Shard: record.BigEndian.Uint64(rest[8:])}
	n.generation = record.BigEndian.Uint32(rest[4:])
	return n
}

// tracked reports whether the tasks of a step get notes.
func tracked(t *txn.Tx, j *job.Job, step uint32) bool {
	return j.Plan.Steps[step].Step.Undo != nil && t.Since(meta.VersionUnknownOutcomes)
}

// outcomeOf returns what is noted of a task, or 0.
func outcomeOf(t *txn.Tx, j *job.Job, ref record.TaskRef) Outcome {
	if !tracked(t, j, ref.Step) {
		return 0
	}
	if value := t.Get(keyNote(t, j, ref)); value != nil {
		return decodeValue(value).outcome
	}
	return 0
}

// Noted reports whether a task may have had an effect under its present key, without succeeding.
func Noted(r job.Reader, j *job.Job, ref record.TaskRef) bool {
	return r.Get(keyNote(r, j, ref)) != nil
}

// Note records that a task may have had an effect. A later error says nothing about an interrupted
// attempt, so Failed does not replace Unknown.
func Note(t *txn.Tx, j *job.Job, ref record.TaskRef, o Outcome) {
	if o == Unknown && j.Plan.Steps[ref.Step].Step.Function() {
		functionStopped(t, j, ref)
	}
	if tracked(t, j, ref.Step) && outcomeOf(t, j, ref) < o {
		t.Spend(txn.KeyCost)
		t.Set(keyNote(t, j, ref), encodeNote(o))
	}
}

// Stopped records the outcome Unknown for a task that is ended from outside, as when its job is
// canceled. It does nothing if the task has never been leased.
func Stopped(t *txn.Tx, j *job.Job, ref record.TaskRef, tk *job.Task) {
	if tk.Fence != (record.Fence{}) {
		Note(t, j, ref, Unknown)
	}
}

// Succeeded deletes the note of a task, whose result now stands for its effect.
func Succeeded(t *txn.Tx, j *job.Job, ref record.TaskRef) {
	if outcomeOf(t, j, ref) != 0 {
		t.Del(keyNote(t, j, ref))
	}
}

// StepFailed records that the durable step at journal entry n may have had an effect although it
// failed, as when a charge succeeds and the response is lost. If the step is never compensated, the
// job lists it. StepFailed does nothing unless a compensation was registered ahead of it, or
// the function registers its compensations after their steps.
func StepFailed(t *txn.Tx, j *job.Job, function record.TaskRef, h *job.Journal, n uint64, step *job.Entry) {
	if n < 2 || !t.Since(meta.VersionUnknownOutcomes) {
		return
	}
	at := function
	at.Shard = n
	if registeredAhead(t, function, n) {
		t.Set(keyNote(t, j, at), encodeNote(Failed))
	} else if h.CompensatesLate {
		noteStep(t, j, at, h, Unregistered, job.StepID{Name: step.Name, Occurrence: step.Occurrence})
	}
}

// StepSettled deletes the note of the failed step at entry at.Shard, which its function has
// compensated or made final.
func StepSettled(t *txn.Tx, j *job.Job, at record.TaskRef) {
	if Noted(t, j, at) {
		t.Del(keyNote(t, j, at))
	}
}

// maxGap limits how far back registeredAhead looks.
const maxGap = 16

// registeredAhead reports whether a function has registered a compensation for entry n in advance.
// Entries without an effect, such as timers, may come in between.
func registeredAhead(t *txn.Tx, function record.TaskRef, n uint64) bool {
	for gap := uint64(1); gap < n && gap <= maxGap; gap++ {
		before := job.ReadEntry(t, function, n-gap)
		if before.Kind == job.EntryCompensation {
			return before.Undoes == 0
		}
		mayHaveEffect := before.Kind == job.EntryCall || (before.Kind == job.EntryStep && before.Name != "now")
		if mayHaveEffect || !t.Since(meta.VersionLateCompensations) {
			return false
		}
		t.Spend(txn.KeyCost)
	}
	return false
}

// covered reports whether the compensation of a step includes its tasks with outcome o.
func covered(s *dag.Step, o Outcome) bool {
	if o.isLate() {
		return false
	}
	return o == Unknown || s.Options.UndoUncertain || s.Function()
}

// Due reports whether the compensation of a step has to include a task that has not succeeded.
func Due(t *txn.Tx, j *job.Job, ref record.TaskRef) bool {
	o := outcomeOf(t, j, ref)
	return o != 0 && covered(j.Plan.Steps[ref.Step].Step, o)
}

// LeftBehind reports whether a step with the option UndoUncertain is done but still has noted
// tasks, as when a map has tolerated a failed item. Those tasks are compensated although the job
// continues. So is a function with job.Step.V12Rules whose failure the job has caught.
func LeftBehind(t *txn.Tx, j *job.Job, step uint32) (found bool) {
	sp := &j.Plan.Steps[step]
	if sp.Step.Function() {
		return j.Steps[step].V12Rules && isCaught(t, j, sp.Step, step)
	}
	if !sp.Opts.UndoUncertain || !job.IsDone(j.Steps[step].State) {
		return false
	}
	if sp.Plain() { // a lookup is cheaper than a scan
		return outcomeOf(t, j, j.Ref(step)) != 0
	}
	prefix := keyStep(t, j, step)
	t.Ascend(prefix, record.PrefixEnd(prefix), 1, func(_, _ []byte) { found = true })
	return found
}

// Compensated deletes the notes that the compensation of a step has covered.
func Compensated(t *txn.Tx, j *job.Job, step uint32) {
	if !t.Since(meta.VersionUnknownOutcomes) {
		return
	}
	t.Scan(keyStep(t, j, step), func(key, value []byte) bool {
		t.Spend(txn.KeyCost)
		n := decodeNote(j.ID, key, value)
		if covered(j.Plan.Steps[step].Step, n.outcome) || (n.outcome == Unregistered && overtaken(t, j, n)) {
			t.Del(key)
		}
		return true
	})
}

// Forget deletes the notes of a step that an operator has found to have had no effect, under all of
// its keys. For a function, entry says which of its steps or calls that is.
func Forget(t *txn.Tx, j *job.Job, step uint32, entry uint64) {
	isFunction := j.Plan.Steps[step].Step.Function()
	t.Scan(record.BigEndian.AppendUint32(keyNotes(j.ID), step), func(key, value []byte) bool {
		t.Spend(txn.KeyCost)
		if !isFunction || decodeNote(j.ID, key, value).ref.Shard == entry {
			t.Del(key)
		}
		return true
	})
}
