package workflow

import (
	"bytes"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/payload"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// maxStepsDeletedByKey is the most steps that a job can have for its data to be deleted key by key.
const maxStepsDeletedByKey = 8

// DeletableByKey reports whether a job is small and simple enough that all of its data keys follow
// from its record. They can then be deleted without a scan or a range tombstone.
func DeletableByKey(t *txn.Tx, j *job.Job) bool {
	return !j.Logged && !j.Streams && deletableExceptLog(j)
}

func deletableExceptLog(j *job.Job) bool {
	if j.Quarantined() { // its record may not account for all of its keys
		return false
	}
	g := j.Plan.Graph
	hasOtherKeys := j.Blobs > 0 || j.HasViews || j.InputChanged
	mayHaveOtherKeys := func() bool { return g.Compensable() || g.Internal() || g.Parental() || g.Races() }
	if len(j.Steps) > maxStepsDeletedByKey || hasOtherKeys || mayHaveOtherKeys() {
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

// deleteRun deletes the data of a finished run before the job continues as new, and reports whether
// it used range tombstones. Buffered signals and approval links are kept, and from
// VersionPastRuns also the log, whose limits apply to all runs together.
func deleteRun(t *txn.Tx, j *job.Job) (byRange bool) {
	keepLog := t.Since(meta.VersionPastRuns)
	payload.DropBlobs(t, j)
	if (keepLog || !j.Logged) && deletableExceptLog(j) {
		DeleteByKey(t, j)
	} else if !t.Since(meta.VersionPromptAgain) || !dropRunKeys(t, j) {
		byRange = true
		for _, part := range record.PartsOfRun {
			if part != record.PartLog || !keepLog {
				t.DropPrefix(record.KeyData(j.ID, part))
			}
		}
		t.NoteDropped(j.ID, false)
	}
	payload.CloseLists(t, j)
	j.InlineValues, j.Groups, j.Memo = job.InlineValues{}, nil, nil
	j.Blobs, j.Logged, j.Dirty = 0, j.Logged && keepLog, true
	j.Failed, j.FailedAt = false, record.TaskRef{}
	return byRange
}

// maxRunKeys is the most keys under one prefix, and the most task records, that dropRunKeys deletes
// one by one.
const maxRunKeys = 512

// dropRunKeys deletes the data of a finished run key by key. It deletes nothing and returns false
// if there are too many keys.
//
// Range tombstones would force a commit for each run and slow down every read until the next flush.
// Keys that every run writes are deleted directly, because a scan would step over all their older
// versions.
func dropRunKeys(t *txn.Tx, j *job.Job) bool {
	var prefixes, keys [][]byte
	for _, part := range record.PartsOfRun {
		switch part {
		case record.PartInput, record.PartLog: // the input is deleted below, and the log by its feature
		case record.PartTask: // handled below, because a scan would miss the records that are only in memory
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
