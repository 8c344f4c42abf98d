package uncertaineffect

import (
	"bytes"
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// maxInferenceReads limits the items and child jobs that an Inference examines.
const maxInferenceReads = 5000

// Inference finds the uncompensated tasks that have no note, because they ended before
// meta.VersionUnknownOutcomes. It is for readers only: no log entry may depend on it.
//
// Nothing records when the cluster reached that version, and the attempt history does not always
// show whether an error was a rejection. Before the upgrade, such a doubtful task is listed. After
// it, the task is left out, because it may be a newer task that was rejected and rightly has no
// note.
type Inference struct {
	disk     job.Committed
	graphOf  func(record.GraphHash) *dag.Graph
	upgraded bool
	left     int // of maxInferenceReads; negative if they have not sufficed
}

// NewInference returns an Inference for a snapshot at the given cluster version.
func NewInference(disk job.Committed, graphOf func(record.GraphHash) *dag.Graph, version uint32) *Inference {
	return &Inference{
		disk: disk, graphOf: graphOf, upgraded: version >= meta.VersionUnknownOutcomes, left: maxInferenceReads,
	}
}

// spend counts one read, and reports whether more are allowed.
func (in *Inference) spend() bool {
	in.left--
	return in.left >= 0
}

// OfFamily is like OfJob, but includes attached descendants. After the upgrade, it reads them only
// for a failed or canceled job, so that the status of other jobs does not pay for them forever.
func (in *Inference) OfFamily(j *job.Job) []Task {
	tasks := in.OfJob(j)
	if unsuccessful := j.State.Ended() && j.State != record.JobSuccess; unsuccessful || !in.upgraded {
		tasks = in.appendDescendants(tasks, j)
	}
	switch {
	case in.left >= 0:
	case len(tasks) > 0:
		tasks[len(tasks)-1].More = true
	case !in.upgraded && j.State.Ended():
		tasks = []Task{{Job: j.ID, Step: "*", Outcome: Unexamined, More: true}}
	}
	return limitList(tasks, maxListed)
}

func (in *Inference) appendDescendants(tasks []Task, j *job.Job) []Task {
	g := in.graphOf(j.Graph)
	for i := range g.Steps {
		step := &g.Steps[i]
		if hasChildren := step.Child() || step.Function(); !hasChildren || !step.Compensable() {
			continue
		}
		prefix := record.KeyChild(j.Ref(uint32(i)))
		in.disk.Scan(prefix, record.PrefixEnd(prefix), func(_, link []byte) bool {
			if !in.spend() {
				return false
			}
			child := job.ReadJob(in.disk, record.JobID(link))
			if child != nil && bytes.Equal(child.Opts.Parent, j.ID[:]) {
				tasks = append(tasks, in.OfJob(child)...)
				tasks = in.appendDescendants(tasks, child)
			}
			return true
		})
	}
	return tasks
}

// OfJob returns the tasks of a job's current run that List lacks.
func (in *Inference) OfJob(j *job.Job) (tasks []Task) {
	g := in.graphOf(j.Graph)
	if !g.Undoable() {
		return nil
	}
	for i := range g.Steps {
		// A graph with the option was submitted after the upgrade.
		if step := &g.Steps[i]; step.Undo != nil && !step.Options.UndoUncertain && j.Steps[i].State.Ended() {
			tasks = append(tasks, in.ofStep(j, step, uint32(i))...)
		}
	}
	return tasks
}

func (in *Inference) ofStep(j *job.Job, step *dag.Step, i uint32) (tasks []Task) {
	compensated := j.Steps[i].Compensated() || j.Steps[i].State == record.TaskUndone
	if compensated && step.Single() {
		return nil
	}
	all := in.evidenceOf(j, step, i)
	if len(all) == 0 {
		return nil
	}
	u := job.ReadCompensation(in.disk, j.ID)
	coversInterrupted := compensated || (u != nil && u.State == job.CompensationRunning)
	generation := j.TimesUndone(in.disk, i, step)
	var interrupted uint64
	for _, e := range all {
		noteKey := record.BigEndian.AppendUint64(keyGeneration(j.ID, i, generation), e.ref.Shard)
		if in.disk.Get(noteKey) != nil {
			continue
		}
		if e.interrupted && coversInterrupted {
			interrupted++
		} else if o, sure := in.judge(j, step, e); o != 0 && (sure || !in.upgraded) {
			key := job.IdempotencyKey(e.ref, step.Name, generation)
			tasks = append(tasks, Task{Job: j.ID, Step: step.Name, Key: key, Outcome: o})
		}
	}
	if compensated && in.upgraded && len(tasks) > 0 {
		// The compensation of a map deletes the notes of its items, so only its size tells whether it
		// has included these.
		needed := in.group(j.ID, i).Ok + interrupted + uint64(len(tasks))
		if items := in.compensatedItems(u, step); items == 0 || items >= needed {
			return nil
		}
	}
	return tasks
}

// compensatedItems returns how many items of a map were compensated, or 0 if that is no longer known.
func (in *Inference) compensatedItems(u *job.Compensation, step *dag.Step) uint64 {
	if u == nil {
		return 0
	}
	by := job.ReadJob(in.disk, u.By)
	if by == nil {
		return 0
	}
	i, found := in.graphOf(by.Graph).Lookup(step.Name)
	if !found {
		return 0
	}
	return in.group(by.ID, uint32(i)).Total
}

// WouldKeepEffect reports whether ending a job now would leave a task uncompensated that waits for
// another attempt.
func (in *Inference) WouldKeepEffect(j *job.Job) bool {
	if in.upgraded {
		return false
	}
	waits := func(e evidence) bool {
		return e.task != nil && !e.interrupted && !e.task.State.Ended() && e.task.State != record.TaskStarted
	}
	g := in.graphOf(j.Graph)
	for i := range g.Steps {
		step := &g.Steps[i]
		if step.Undo == nil || j.Steps[i].State.Ended() {
			continue
		}
		if slices.ContainsFunc(in.evidenceOf(j, step, uint32(i)), waits) {
			return true
		}
	}
	return in.left < 0
}
