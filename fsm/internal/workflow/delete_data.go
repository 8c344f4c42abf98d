package workflow

import (
	"bytes"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/payload"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/record"
)

// maxStepsDeletedByKey is up to how many plain steps a job's data is removed key by key; above, by one range.
const maxStepsDeletedByKey = 8

func DeletableByKey(t *txn.Tx, j *job.Job) bool {
	if j.Quarantined() { // its record may not account for all of its keys
		return false
	}
	if len(j.Steps) > maxStepsDeletedByKey || j.Blobs > 0 || j.Logged || j.HasViews || j.InputChanged ||
		j.Plan.Graph.Compensable() || j.Plan.Graph.Internal() || j.Plan.Graph.Parental() || j.Plan.Graph.Races() {
		return false
	}
	for i := range j.Plan.Steps {
		if !j.Plan.Steps[i].Plain() || j.Steps[i].Saves > 0 {
			return false
		}
	}
	return true
}

// DeleteByKey deletes the input, results and attempts of a job. Precondition: DeletableByKey.
func DeleteByKey(t *txn.Tx, j *job.Job) {
	for i := range j.Steps {
		ref := j.Ref(uint32(i))
		payload.DropResult(t, j, ref)
		lease.DropAttempts(t, ref, &j.Steps[i].Task)
	}
	payload.DropInput(t, j)
}

// deleteRun deletes the data of a run, and reports whether that took range tombstones. Buffered
// signals and links stay.
func deleteRun(t *txn.Tx, j *job.Job) (byRange bool) {
	payload.DropBlobs(t, j)
	if DeletableByKey(t, j) {
		DeleteByKey(t, j)
	} else if !t.Since(meta.VersionPromptAgain) || !dropRunKeys(t, j) {
		byRange = true
		for _, part := range record.PartsOfRun {
			t.DropPrefix(record.KeyData(j.ID, part))
		}
		t.NoteDropped(j.ID, false)
	}
	payload.CloseLists(t, j)
	j.InlineValues, j.Groups, j.Memo = job.InlineValues{}, nil, nil
	j.Blobs, j.Logged, j.Dirty = 0, false, true
	j.Failed, j.FailedAt = false, record.TaskRef{}
	return byRange
}

// maxRunKeys is up to how many keys of one kind a finished run is deleted key by key.
const maxRunKeys = 512

// dropRunKeys deletes the data of a finished run key by key. It deletes nothing and returns false
// when there are too many keys.
//
// Range tombstones would force a commit per run and slow down every read until the next flush. Keys
// that every run writes are deleted by name, because a scan steps over all their older versions.
func dropRunKeys(t *txn.Tx, j *job.Job) bool {
	var prefixes, keys [][]byte
	for _, part := range record.PartsOfRun {
		switch part {
		case record.PartInput, record.PartLog: // the log is deleted by its feature
		case record.PartTask: // counted below: a scan would see only the records that are written
		case record.PartResult:
			for i := range j.Steps {
				if sp := &j.Plan.Steps[i]; !sp.Plain() || sp.Step.Kind == dag.StepJobs {
					prefixes = append(prefixes, job.KeyStepPart(j.ID, part, uint32(i)))
				}
			}
		default:
			prefixes = append(prefixes, record.KeyData(j.ID, part))
		}
	}
	for _, prefix := range prefixes {
		before := len(keys)
		t.Ascend(prefix, record.PrefixEnd(prefix), maxRunKeys+1, func(k, v []byte) {
			keys = append(keys, bytes.Clone(k))
			t.Spend(txn.KeyCost + len(v)/txn.ReadBytesPerCost)
		})
		t.Spend(txn.KeyCost)
		if len(keys)-before > maxRunKeys {
			return false
		}
	}
	var tasks []record.TaskRef
	for i := range j.Steps {
		if !j.Plan.Steps[i].Plain() {
			t.EachTask(j.ID, uint32(i), func(ref record.TaskRef, _ *job.Task) { tasks = append(tasks, ref) })
		}
	}
	t.Spend(txn.KeyCost * len(tasks))
	if len(tasks) > maxRunKeys {
		return false
	}
	for _, ref := range tasks {
		t.DropTask(ref)
	}
	for i := range j.Steps {
		if j.Plan.Steps[i].Plain() {
			payload.DropResult(t, j, j.Ref(uint32(i)))
		}
	}
	for _, key := range keys {
		t.Del(key)
	}
	payload.DropInput(t, j)
	return true
}
