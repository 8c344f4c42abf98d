package uncertaineffect

import (
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// maxListed limits the notes that are read for the list of a job's own tasks.
const maxListed = 1000

// Task is a task that may have had an effect, and was not compensated.
type Task struct {
	Job     record.JobID
	Step    string
	Key     string // its idempotency key; "" if there is none, or it is not known
	Outcome Outcome
	More    bool // further tasks were left out after this one
}

// Reason says why the task's outcome is uncertain, for display.
func (t *Task) Reason() string {
	switch t.Outcome {
	case Failed:
		return "it failed, but an attempt may have had its effect"
	case FunctionCaught:
		return "the job continued without this function, whose compensations have not run"
	case Unregistered:
		return "it may have had its effect, but ended before the function could register a compensation for it"
	case Missed:
		return "its compensation was registered after it, and has the key of a later step"
	case Unexamined:
		return "the job has too many items and child jobs to tell whether any has kept its effect"
	}
	return "it was stopped before its outcome was known"
}

// reader is a transaction or a snapshot.
type reader interface {
	job.Reader
	Ascend(low, high []byte, limit int, f func(key, value []byte))
}

// List returns the uncompensated tasks of a job with the graph g: first those of its current run,
// and then those of its earlier runs and its attached descendants.
func List(r reader, j *job.Job, g *dag.Graph) []Task {
	if !g.Compensable() {
		return nil
	}
	return append(ofRun(r, j, g), reported(r, j.ID)...)
}

// ofRun lists the tasks of a job's current run, except those that may still succeed or are being
// compensated.
func ofRun(r reader, j *job.Job, g *dag.Graph) (tasks []Task) {
	notes := readNotes(r, j.ID, keyNotes(j.ID))
	caught := caughtFunctions(r, j, g)
	if len(notes) == 0 && len(caught) == 0 {
		return nil
	}
	u := job.ReadCompensation(r, j.ID)
	compensating := u != nil && u.State == job.CompensationRunning
	if !compensating {
		tasks = caught
	}
	for _, n := range notes {
		step := g.Step(dag.StepID(n.ref.Step))
		current := n.generation == j.TimesUndone(r, n.ref.Step, step)
		unfinished := !j.Steps[n.ref.Step].State.Ended()
		pending := compensating && covered(step, n.outcome)
		if current && (unfinished || pending) {
			continue
		}
		if task, ok := describe(r, j, step, n); ok {
			tasks = append(tasks, task)
		}
	}
	return limitList(tasks, maxListed)
}

// readNotes reads one note more than a list can have, which shows that the list is cut.
func readNotes(r reader, id record.JobID, prefix []byte) (notes []note) {
	r.Ascend(prefix, record.PrefixEnd(prefix), maxListed+1, func(key, value []byte) {
		notes = append(notes, decodeNote(id, key, value))
	})
	return notes
}

func limitList(tasks []Task, limit int) []Task {
	if len(tasks) > limit {
		tasks = tasks[:limit]
		tasks[limit-1].More = true
	}
	return tasks
}

// describe turns a note into a task. It reports false for a function's step whose failure a retry
// or a rewind has removed from the journal.
func describe(r reader, j *job.Job, step *dag.Step, n note) (Task, bool) {
	task := Task{Job: j.ID, Step: step.Name, Outcome: n.outcome}
	if !step.Function() {
		task.Key = job.IdempotencyKey(n.ref, step.Name, n.generation)
		return task, true
	}
	if n.outcome.isLate() {
		return describeLate(r, j, step, n)
	}
	function := j.Ref(n.ref.Step)
	h := job.ReadJournal(r, function)
	if n.ref.Shard > h.Count {
		return task, false
	}
	e := job.ReadEntry(r, function, n.ref.Shard)
	task.Step += "/" + e.Name
	task.Key = job.IdempotencyKey(function, step.Name, n.generation) + h.KeySuffix(e.Name, e.Occurrence)
	return task, e.Kind == job.EntryStep && e.Err != nil
}

// caughtFunctions lists the functions with compensations whose failure the job has caught or
// passed over.
func caughtFunctions(r reader, j *job.Job, g *dag.Graph) (tasks []Task) {
	for _, i := range g.FunctionSteps() {
		if isCaught(r, j, g.Step(i), uint32(i)) {
			tasks = append(tasks, Task{Job: j.ID, Step: g.Step(i).Name, Outcome: FunctionCaught})
		}
	}
	return tasks
}

// isCaught reports whether a job has continued without function i, which has something to compensate.
func isCaught(r job.Reader, j *job.Job, step *dag.Step, i uint32) bool {
	s := &j.Steps[i]
	caught := s.Marked(job.MarkPassedOver)
	if step.Options.Settled && s.State == record.TaskSuccess {
		caught = job.DecodeResult(j.ResultOf(r, j.Ref(i))).Dead
	}
	if !caught || s.Compensated() {
		return false
	}
	h := job.ReadJournal(r, j.Ref(i))
	return h.Undoable > 0 && !h.Reverted
}
