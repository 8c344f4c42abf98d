package workflow

import (
	"bytes"
	"fmt"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/payload"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/record"
)

// A job may start itself anew when its steps are done. The naive way, a job that submits the next one, loses the signals that come between the
// two, and whoever knows its id. So it stays the same job: with another input, and without anything of before but signals and links.

// minRunIntervalMS is the minimum interval between the starts of two runs, unless the first consumed a signal.
// It keeps a loop that waits for nothing from filling the log; senders pace a loop over signals.
const minRunIntervalMS = 100

// succeed ends a job whose steps are all done. One that may continue as new does so by a timer,
// because the callers may still be looking at the steps of this run.
func succeed(t *txn.Tx, j *job.Job) {
	switch {
	case j.Plan.Graph.Again == nil:
		End(t, j, record.JobSuccess)
	case t.Since(meta.VersionPromptAgain):
		t.SetPromptTimer(record.DutyBegin, record.TaskRef{Job: j.ID})
	default:
		t.DeferToNextEntry(j)
	}
}

// continueOrSucceed starts such a job anew, or ends it.
func continueOrSucceed(t *txn.Tx, j *job.Job) {
	input, yes, err := nextRunInput(t, j)
	switch {
	case err != nil:
		failStep(t, j, j.Ref(uint32(len(j.Steps)-1)), &fsmpb.Error{Type: "fanfold.BadAgain", Message: t.StoredText("the job cannot continue as new: ", "the job cannot start itself anew: ") + err.Error()})
	case yes && j.Plan.Graph.Races() && t.Since(meta.VersionNestedSagas) && job.AwaitsCompensation(t, j.ID):
		// The next run would delete the record of what is still to be compensated.
		failStep(t, j, j.Ref(uint32(len(j.Steps)-1)), &fsmpb.Error{Type: "fanfold.CompensationStuck",
			Message: "the job cannot continue as new, because the compensation of a losing branch is stuck: " + job.ReadCompensation(t, j.ID).Why})
	case yes:
		continueAsNew(t, j, input)
	default:
		End(t, j, record.JobSuccess)
	}
}

// nextRunInput decides whether a job starts itself anew, and with what.
func nextRunInput(t *txn.Tx, j *job.Job) (input job.Value, yes bool, err error) {
	a := j.Plan.Graph.Again
	skipped := func(d dag.StepID) bool { return j.Steps[d].State == record.TaskSkipped }
	t.FlushGroups(j)
	for i := range a.When {
		t.Spend(txn.KeyCost)
		if a.When[i].Of.Lacks(skipped) {
			return input, false, nil
		}
		if yes, err := a.When[i].Holds(t.SourceFor(j, t)); err != nil || !yes {
			return input, false, err
		}
	}
	if a.Input.Lacks(skipped) {
		return input, false, nil
	}
	w := &job.CappedBuffer{Max: job.MaxBlob}
	if err := dag.Render(w, &a.Input, t.SourceFor(j, t)); err != nil {
		if w.Overflowed {
			err = fmt.Errorf("its next input has more than %d MiB", job.MaxBlob>>20)
		}
		return input, false, err
	}
	t.Spend(len(w.Buf) / txn.ReadBytesPerCost)
	input, r := payload.NewValue(t, j, w.Buf, func() record.JobID {
		return job.DerivedID(t.Wall, "again", string(j.ID[:]), fmt.Sprint(j.Round))
	})
	if r != nil {
		return input, false, r
	}
	return input, true, nil
}

// continueAsNew replaces a finished run by the next one.
func continueAsNew(t *txn.Tx, j *job.Job, input job.Value) {
	run := job.ReadRunInfo(t, j.ID)
	if run.Number == 0 && t.Since(meta.VersionRepeats) {
		run.FirstInput = inputSum(t, j)
	}
	t.SpendSteps(j)
	t.TallyOut(j)
	consumed := t.Since(meta.VersionPromptAgain) && t.M.Hooks.RunEnded(t, j)
	byRange := deleteRun(t, j)
	if j.DeadlineMS > 0 {
		t.ClearTimer(j.DeadlineMS, record.DutyJobLimit, record.TaskRef{Job: j.ID})
		j.DeadlineMS = 0
	}
	if t.Since(meta.VersionPromptAgain) {
		clearStartBy(t, j) // it is for the first run only
	}
	j.Round++
	last := run.SinceMS
	if run.Number == 0 {
		last = j.CreatedMS
	}
	switch j.ByWall = false; {
	case !consumed:
		j.NotBefore = max(last+minRunIntervalMS, t.Now+1)
	case byRange: // what a range tombstone covers can still be read in this entry
		j.NotBefore = t.Now + 1
	default:
		j.NotBefore = t.Now
	}
	run = job.RunInfo{Number: run.Number + 1, SinceMS: j.NotBefore, Round: j.Round, FirstInput: run.FirstInput}
	t.Set(record.KeyData(j.ID, record.PartRun), run.Encode())

	payload.Claim(t, input, j)
	payload.SetInput(t, j, input)
	j.Bytes = input.Size()
	t.TallyIn(j)

	j.Left = uint32(len(j.Steps))
	for i := range j.Steps {
		s := &j.Steps[i]
		*s = job.Step{Waiting: uint32(len(j.Plan.Graph.Dependencies(dag.StepID(i))))}
		s.SetState(j.Ref(uint32(i)), record.TaskBlocked)
		j.Touch(uint32(i))
	}
	SetRunTimeout(t, j)
	t.MarkChanged(j)
	Start(t, j)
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

// isFirstRound reports whether a job runs for the first time, or for the first time since it started itself anew: delays are for these alone.
func isFirstRound(t *txn.Tx, j *job.Job) bool {
	return j.Round == 0 || j.Plan.Graph.Again != nil && job.ReadRunInfo(t, j.ID).Round == j.Round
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
	if t.Spend(txn.KeyCost * len(tasks)); len(tasks) > maxRunKeys {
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

// maxStepsDeletedByKey is up to how many plain steps a job's data is removed key by key; above, by one range.
const maxStepsDeletedByKey = 8

func DeletableByKey(t *txn.Tx, j *job.Job) bool {
	if j.Quarantined() { // its record may not account for all of its keys
		return false
	}
	if len(j.Steps) > maxStepsDeletedByKey || j.Blobs > 0 || j.Logged || j.HasViews || j.InputChanged || j.Plan.Graph.Compensable() || j.Plan.Graph.Internal() || j.Plan.Graph.Parental() || j.Plan.Graph.Races() {
		return false
	}
	for i := range j.Plan.Steps {
		if !j.Plan.Steps[i].Plain() || j.Steps[i].Saves > 0 {
			return false
		}
	}
	return true
}

// From VersionRepeats on, a submission repeats an earlier one with the same ID or key if workflow
// name and input are equal. The rest of the graph may differ, because a deploy changes timeouts,
// retry policies and steps between a submission and its repetition.

// WorkflowSum identifies a submission by its workflow's name and its input.
func WorkflowSum(workflow string, input *fsmpb.Value) [16]byte {
	e := record.NewEncoder(80 + len(workflow) + len(input.GetInline()))
	e.Raw(make([]byte, len(record.GraphHash{}))) // no graph has this hash, so old sums differ
	e.Str(workflow)
	return SumWithInput(e, input)
}

// inputSum is what a job keeps of its first input when it continues as new.
func inputSum(t *txn.Tx, j *job.Job) [16]byte {
	v := j.InputOf(t, j.ID)
	if v.Blob != nil {
		return WorkflowSum("", &fsmpb.Value{Blob: &fsmpb.Blob{Size: v.Blob.Size, Sha256: v.Blob.Sum[:]}})
	}
	return WorkflowSum("", &fsmpb.Value{Inline: v.Inline})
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
