package workflow

import (
	"fmt"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/payload"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/uncertaineffect"
)

// Continue-as-new (dag.Graph.Again) restarts a job with a new input when all of its steps are done.
// Submitting a successor job instead would lose the signals that arrive between the two, and would
// change the ID that clients know. So the job keeps its ID, its buffered signals, its approval
// links and its recent history (past_runs.go). The other data of the finished run is deleted, so
// its effects are final: they cannot be compensated.

// minRunIntervalMS is the minimum interval between the starts of two runs, so that a loop that
// never waits cannot flood the log. It does not apply after a run that consumed a signal, because
// the senders then set the pace.
const minRunIntervalMS = 100

// continueOrSucceed is called when a run of a job with continue-as-new is done. It starts the next
// run if the graph's conditions hold, and otherwise ends the job with success.
func continueOrSucceed(t *txn.Tx, j *job.Job) {
	input, yes, err := nextRunInput(t, j)
	switch {
	case err != nil:
		failStep(t, j, j.Ref(uint32(len(j.Steps)-1)), &fsmpb.Error{Type: "fanfold.BadAgain",
			Message: t.StoredText("the job cannot continue as new: ", "the job cannot start itself anew: ") + err.Error()})
	case yes && compensatesEarly(j) && t.Since(meta.VersionNestedSagas) && job.AwaitsCompensation(t, j.ID):
		// The next run would delete the record of what is still to be compensated.
		u := job.ReadCompensation(t, j.ID)
		message := "the job cannot continue as new, because the compensation of a losing branch is stuck: " + u.Why
		if u.UncertainOnly {
			message = "the job cannot continue as new, because the compensation of a task is stuck: " + u.Why
		}
		failStep(t, j, j.Ref(uint32(len(j.Steps)-1)), &fsmpb.Error{Type: "fanfold.CompensationStuck", Message: message})
	case yes:
		continueAsNew(t, j, input)
	default:
		End(t, j, record.JobSuccess)
	}
}

// nextRunInput reports whether a job continues as new, and returns the input of its next run.
func nextRunInput(t *txn.Tx, j *job.Job) (input job.Value, yes bool, err error) {
	a := j.Plan.Graph.Again
	skipped := func(d dag.StepID) bool { return j.Steps[d].State == record.TaskSkipped }
	t.FlushGroups(j)
	for i := range a.When {
		t.Spend(txn.KeyCost)
		if a.When[i].Of.Lacks(skipped) {
			return input, false, nil
		}
		if yes, err := payload.Evaluate(t, j, &a.When[i]); err != nil || !yes {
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
	if j.Plan.Graph.Compensable() {
		uncertaineffect.RunEnded(t, j, AttachedAncestors(t, j))
	}
	t.RemoveUsage(j)
	consumed := t.Since(meta.VersionPromptAgain) && t.Env.Hooks.RunEnded(t, j)
	keepRun(t, j, run.Number)
	byRange := deleteRun(t, j)
	if j.DeadlineMS > 0 {
		t.ClearTimer(j.DeadlineMS, record.TimerJobTimeout, record.TaskRef{Job: j.ID})
		j.DeadlineMS = 0
	}
	if t.Since(meta.VersionPromptAgain) {
		clearStartBy(t, j) // the start deadline applies only to the first run
	}
	j.Round++
	last := run.SinceMS
	if run.Number == 0 {
		last = j.CreatedMS
	}
	j.ByWall = false
	switch {
	case !consumed:
		j.NotBefore = max(last+minRunIntervalMS, t.Now+1)
	// Wait for the next entry: in this one, keys under a range tombstone can still be read.
	case byRange:
		j.NotBefore = t.Now + 1
	default:
		j.NotBefore = t.Now
	}
	run = job.RunInfo{Number: run.Number + 1, SinceMS: j.NotBefore, Round: j.Round, FirstInput: run.FirstInput}
	t.Set(record.KeyData(j.ID, record.PartRun), run.Encode())

	payload.Claim(t, input, j)
	payload.SetInput(t, j, input)
	j.Bytes = input.Size() + j.StreamHeader(t).Bytes
	t.AddUsage(j)

	j.Left = uint32(len(j.Steps))
	for i := range j.Steps {
		s := &j.Steps[i]
		*s = job.Step{Waiting: uint32(len(j.Plan.Graph.Dependencies(dag.StepID(i))))}
		s.SetState(j.Ref(uint32(i)), record.TaskBlocked)
		s.V12Rules = t.GetsV12Rules(j, uint32(i))
		j.Touch(uint32(i))
	}
	SetRunTimeout(t, j)
	t.MarkChanged(j)
	Start(t, j)
}

// isFirstRound reports whether the job's current run has not been retried. Below VersionRerun, step
// delays apply only then.
func isFirstRound(t *txn.Tx, j *job.Job) bool {
	return j.Round == 0 || (j.Plan.Graph.Again != nil && job.ReadRunInfo(t, j.ID).Round == j.Round)
}
