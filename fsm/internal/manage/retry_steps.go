package manage

import (
	"bytes"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/payload"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// rerun prepares the steps of an ended job for a retry, as dag.Graph.Rerun decides. change is nil
// unless the job gets a new input.
func rerun(t *txn.Tx, j *job.Job, change *InputChange, repeats *Repeats) {
	history := t.History(j)
	adoptCompensation(t, j, history)
	forgetFailure(t, j)
	g := j.Plan.Graph
	j.Left, j.Memo = 0, nil
	actions := g.Rerun(history)
	payload.ThawDecisions(t, j, history, actions)
	if change != nil {
		actions = change.Actions
	}
	for n, action := range actions {
		i, s := uint32(n), &j.Steps[n]
		switch {
		case action.Runs():
			rerunStep(t, j, i, action, history[n], repeats.keepsKeyOf(i))
			change.repairJournal(t, j, i)
			j.Left++
		case !history[n].Succeeded && s.State != record.TaskSkipped:
			s.SetState(j.Ref(i), record.TaskBlocked)
			s.SetState(j.Ref(i), record.TaskSkipped)
			workflow.SkipGroup(t, j, i, true)
		}
		s.Waiting = 0
		for _, d := range g.Dependencies(dag.StepID(i)) {
			if !job.IsDone(j.Steps[d].State) {
				s.Waiting++
			}
		}
		j.Touch(i)
	}
}

// forgetFailure clears the failure that ended a job. If an item failed its map, it first records
// that item in the group, because groups did not store it below VersionRerun.
func forgetFailure(t *txn.Tx, j *job.Job) {
	if !j.Failed {
		return
	}
	if key := record.KeyAttempt(j.FailedAt, job.StepErrorNumber); t.Get(key) != nil {
		t.Del(key) // the step failed, not one of its items
	} else if g := t.GroupOf(j, j.FailedAt); g != nil && !j.Plan.Steps[j.FailedAt.Step].Opts.RunAll {
		g.Fatal, g.Dirty = j.FailedAt.Shard+1, true
	}
	j.Failed, j.FailedAt = false, record.TaskRef{}
}

// rerunStep returns a step to BLOCKED for a retry. action decides whether the step resumes with its
// partial results or starts clean, and keepsKey whether it does the latter under its old key.
func rerunStep(t *txn.Tx, j *job.Job, i uint32, action dag.RerunAction, h dag.StepHistory, keepsKey bool) {
	s, sp, ref := &j.Steps[i], &j.Plan.Steps[i], j.Ref(i)
	if h.Began && s.DelayDue == 0 && sp.Opts.DelayMS > 0 {
		s.DelayDue = t.Now // the delay passed below VersionRerun, which did not store DelayDue
	}
	if h.Began && len(sp.Step.When) > 0 && !h.NotTaken {
		s.Marks |= job.MarkTaken // the conditions held below VersionRerun, which did not store marks
	}
	if key := record.KeyAttempt(ref, job.StepErrorNumber); j.Plan.Graph.Races() && t.Get(key) != nil {
		t.Del(key) // the error of a failure that a race has tolerated
	}
	if sp.Step.Function() {
		t.Env.Hooks.FunctionRerun(t, j, i, action)
	}
	switch {
	case action != dag.RerunResume:
		if keepsKey {
			startUnderOldKey(t, j, i, h)
		} else {
			startClean(t, j, i, h)
		}
		if action == dag.RerunReset {
			s.Marks &= job.MarkMayHaveActed
			if keepsKey {
				s.Marks |= job.MarkBegan
			}
			s.DelayDue = 0
			forgetCorrection(t, j, i)
		}
	// The step's child jobs were compensated. They run again under the same IDs and deliver a new
	// result.
	case h.Succeeded:
		j.Bytes -= job.DecodeResult(j.ResultOf(t, ref)).Value.Size()
		payload.DropResult(t, j, ref)
	// A streaming fold that has missed some of its map's items cannot resume from its partial results.
	case h.Began && workflow.IsStreamingFold(t, j, i) && (s.Marked(job.MarkMissedItems) || s.State == record.TaskSkipped):
		clearGroup(t, j, i)
	}
	workflow.SkipGroup(t, j, i, false)
	t.Env.Lists.Delete(ref)
	s.Marks &^= job.MarkCompensated | job.MarkMissedItems | job.MarkLosersHandled | job.MarkPassedOver
	s.SetState(ref, record.TaskBlocked)
	s.Attempts, s.Crashes, s.Seq, s.Due, s.FirstLeaseMS = 0, 0, 0, 0, 0
	s.Place = job.Place{}
}

// startClean removes what a step has produced and gives it a new idempotency key.
func startClean(t *txn.Tx, j *job.Job, i uint32, h dag.StepHistory) {
	s, sp := &j.Steps[i], &j.Plan.Steps[i]
	if sp.Step.Waits() {
		t.Env.Hooks.StepCleared(t, j, i)
	}
	switch {
	case !sp.Plain():
		clearGroup(t, j, i)
	case h.Began || sp.Step.Waits():
		keepSuccess(t, j, i, h)
		clearStep(t, j, i)
		payload.DropCheckpoints(t, j.Ref(i), &s.Task)
	}
	if h.Began || h.Compensated {
		s.Epoch = min(s.Epoch+1, job.MaxEpoch)
	}
	if t.Since(meta.VersionRetryInput) {
		s.ForgetLease() // a new key does not take back an effect under the old one
	}
	if h.Compensated || sp.Step.Finally {
		s.Marks &^= job.MarkMayHaveActed
	}
	s.Fence = record.Fence{}
	s.Marks &^= job.MarkBegan
}

// startUnderOldKey removes what a step has produced, but keeps its idempotency key or its child job. It
// still counts as begun, because its effect may be in place.
func startUnderOldKey(t *txn.Tx, j *job.Job, i uint32, h dag.StepHistory) {
	s, sp := &j.Steps[i], &j.Plan.Steps[i]
	if !sp.Plain() {
		clearGroup(t, j, i)
		return
	}
	if link := t.Get(record.KeyChild(j.Ref(i))); sp.Step.Child() && len(link) > len(record.JobID{}) {
		t.Set(record.KeyChild(j.Ref(i)), bytes.Clone(link[:len(record.JobID{})])) // its failure was tolerated
	}
	keepSuccess(t, j, i, h)
	clearStep(t, j, i)
	payload.DropCheckpoints(t, j.Ref(i), &s.Task)
}

// keepSuccess moves the successful attempt of a single task from its result, which is about to be
// deleted, to its history. Otherwise a saga that was charged three times would show one charge.
func keepSuccess(t *txn.Tx, j *job.Job, i uint32, h dag.StepHistory) {
	step, ref := j.Plan.Steps[i].Step, j.Ref(i)
	if !t.Since(meta.VersionKeptSuccesses) || step.Kind != dag.StepTask || !h.Succeeded {
		return
	}
	stored := j.ResultOf(t, ref)
	if stored == nil {
		return
	}
	result := job.DecodeResult(stored)
	if result.Dead || result.By.Session == 0 { // no attempt has returned it
		return
	}
	attempt := job.Attempt{Run: result.By, Fence: result.Fence, Why: job.EndSuccess}
	if h.Compensated && !step.Finally {
		attempt.Why = job.EndCompensated
	}
	t.Spend(txn.KeyCost)
	lease.StoreAttempt(t, ref, &j.Steps[i].Task, attempt)
}

// clearGroup deletes the group of a map or fold, with the results, attempts and checkpoints of its
// tasks. Settings from SetMap are saved for the step's next group.
func clearGroup(t *txn.Tx, j *job.Job, i uint32) {
	g := t.Group(j, i)
	if g == nil {
		return
	}
	if g.Overrides != (job.Overrides{}) {
		t.Set(workflow.KeyOverrides(j.Ref(i)), (&job.Group{Overrides: g.Overrides}).Encode())
	}
	clearStep(t, j, i)
	dropStepPart(t, j, i, record.PartAttempt)
	dropStepPart(t, j, i, record.PartSaved)
}

// clearStep removes the results of a step, and for a map or fold its group and its tasks.
func clearStep(t *txn.Tx, j *job.Job, i uint32) {
	if j.Result != nil {
		j.Bytes -= job.DecodeResult(j.Result).Value.Size()
		j.Result, j.Dirty = nil, true
	}
	dropStepPart(t, j, i, record.PartResult)
	if j.Plan.Steps[i].Plain() {
		return
	}
	t.EachTask(j.ID, i, func(ref record.TaskRef, _ *job.Task) { t.DropTask(ref) })
	dropStepPart(t, j, i, record.PartNode)
	t.Group(j, i) // allocates j.Groups
	j.Groups[i] = nil
	t.Del(record.KeyGroup(j.ID, i))
	t.Env.Lists.Delete(j.Ref(i))
}

// dropStepPart deletes a step's keys in one part of its job's data.
func dropStepPart(t *txn.Tx, j *job.Job, i uint32, part byte) {
	t.Scan(job.KeyStepPart(j.ID, part, i), func(k, v []byte) bool {
		if part == record.PartResult {
			j.Bytes -= job.DecodeResult(v).Value.Size()
			j.Dirty = true
		}
		t.Del(k)
		t.Spend(txn.KeyCost)
		return true
	})
}

// adoptCompensation converts a compensation that finished below VersionRerun into marks on the
// compensated steps. That compensation has already advanced the steps' idempotency keys, so its
// counts are decremented, because startClean is about to advance the keys again.
func adoptCompensation(t *txn.Tx, j *job.Job, history []dag.StepHistory) {
	u := job.ReadCompensation(t, j.ID)
	if u == nil || u.Marked || u.State != job.CompensationDone {
		return
	}
	for n := range u.Times {
		if i := u.Times[n].Step; history[i].Compensated {
			u.Times[n].Times--
			t.MarkStep(j, i, job.MarkCompensated)
		}
	}
	u.Marked = true
	t.SetCompensation(j.ID, u)
}
