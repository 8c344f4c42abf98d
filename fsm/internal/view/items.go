package view

import (
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// Failed items of a map are stored in three ways, which this file presents uniformly:
//
//   - A tolerated item has a task record, and is counted in its group.
//   - The item that failed the job has a task record, but is not counted in its group.
//   - An item of a settled map (dag.Options.Settled) has no task record. Its error is its result,
//     and the rest is reconstructed from its attempts.

// failedItem is a dead or discarded item of a settled map.
type failedItem struct {
	ref  record.TaskRef
	task *job.Task
}

// failedItems returns up to limit failed items of a settled map, starting after the given item
// (zero for the first). It scans the unsuccessful attempts rather than the results, of which there
// may be millions.
func (v View) failedItems(j *job.Job, step uint32, after record.TaskRef, limit int) (failed []failedItem) {
	low := record.BigEndian.AppendUint32(record.KeyData(j.ID, record.PartAttempt), step)
	high := record.PrefixEnd(low)
	if !after.Job.IsZero() && after.Step == step {
		low = record.PrefixEnd(record.KeyAttempts(after))
	}
	var item failedItem
	add := func() {
		if item.task == nil {
			return
		}
		if b := j.ResultOf(v.Disk, item.ref); b != nil && job.DecodeResult(slices.Clone(b)).Dead {
			failed = append(failed, item)
		}
		item.task = nil
	}
	v.Disk.Scan(low, high, func(k, b []byte) bool {
		ref, n := record.ParseAttempt(k)
		if n == job.StepErrorNumber {
			return true
		}
		if ref != item.ref {
			add()
			if len(failed) == limit {
				return false
			}
			item = failedItem{ref: ref, task: &job.Task{State: record.TaskDead}}
		}
		switch a := job.DecodeAttempt(b); a.Why {
		case job.EndWorkerLost:
			item.task.Crashes++
		case job.EndReleased:
		case job.EndDiscarded:
			item.task.State, item.task.Attempts = record.TaskCanceled, a.Number
		default:
			item.task.Attempts = a.Number
		}
		return true
	})
	if len(failed) < limit {
		add()
	}
	return failed
}

// failedItem reconstructs the task of one item of a settled map, or returns nil if the item has not
// failed.
func (v View) failedItem(j *job.Job, ref record.TaskRef) *job.Task {
	after := record.TaskRef{}
	if ref.Shard > 0 {
		after = record.TaskRef{Job: ref.Job, Step: ref.Step, Shard: ref.Shard - 1}
	}
	for _, item := range v.failedItems(j, ref.Step, after, 1) {
		if item.ref == ref {
			return item.task
		}
	}
	return nil
}

// failedByItem reports whether the death of an item or fold node of this step has failed the job.
func (v View) failedByItem(j *job.Job, step uint32, s *dag.Step) bool {
	if !j.Failed || j.FailedAt.Step != step || s.Options.RunAll || v.Disk.Get(record.KeyAttempt(j.FailedAt, job.StepErrorNumber)) != nil {
		return false
	}
	b := v.Disk.Get(record.KeyTask(j.FailedAt))
	return b != nil && job.DecodeTask(slices.Clone(b)).State == record.TaskDead
}

// showRequeued changes tk to PENDING if it is an ended item that a retry will run again, and
// reports whether it did. The stored record keeps its old state until the map's cursor reaches it.
func (v View) showRequeued(j *job.Job, ref record.TaskRef, tk *job.Task) bool {
	if !tk.State.Ended() || j.Steps[ref.Step].State.Ended() {
		return false
	}
	b := v.Disk.Get(record.KeyGroup(j.ID, ref.Step))
	if b == nil {
		return false
	}
	if g := job.DecodeGroup(b); g.Left == 0 || ref.Shard < g.From {
		return false
	}
	tk.State = record.TaskPending
	tk.Attempts = 0
	tk.Crashes = 0
	return true
}
