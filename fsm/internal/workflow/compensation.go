package workflow

import (
	"bytes"
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/record"
)

// MarkCompensated marks a step as compensated, or a finally step as run by the compensation job.
func MarkCompensated(t *txn.Tx, j *job.Job, u *job.Compensation, step uint32) {
	if t.Since(meta.VersionRerun) {
		t.MarkStep(j, step, job.MarkCompensated)
	} else {
		i, ok := u.Find(step)
		if !ok {
			u.Times = slices.Insert(u.Times, i, job.CompensationCount{Step: step})
		}
		u.Times[i].Times++
	}
	s := &j.Steps[step]
	if (s.State == record.TaskSuccess || s.State == record.TaskCanceled) && !j.Plan.Steps[step].Step.Finally {
		s.SetState(j.Ref(step), record.TaskUndone)
		j.Touch(step)
		t.MarkChanged(j)
	}
}

// Compensating reports whether a compensation job of j is running.
func Compensating(t *txn.Tx, j *job.Job) bool {
	if !j.Plan.Graph.Compensable() {
		return false
	}
	u := job.ReadCompensation(t, j.ID)
	return u != nil && u.State == job.CompensationRunning
}

// Compensated reports whether an ended job's steps were compensated, so that its result, if it
// has one, no longer stands.
func Compensated(t *txn.Tx, j *job.Job) bool {
	if !j.Plan.Graph.Compensable() {
		return false
	}
	u := job.ReadCompensation(t, j.ID)
	return u != nil && u.State == job.CompensationDone && (u.Reverted || !u.Marked)
}

// Settle tells the features that an ended job's compensation has finished or is stuck.
func Settle(t *txn.Tx, j *job.Job) { t.M.Hooks.JobSettled(t, j) }

// TakeLosers returns the losing steps of the races that were decided since the last call, by step.
// It returns nil if there are no such races.
func TakeLosers(t *txn.Tx, j *job.Job) (lost []bool) {
	var history []dag.StepHistory
	t.CountSteps(len(j.Steps))
	for i := range j.Steps {
		s, step := &j.Steps[i], j.Plan.Steps[i].Step
		if step.Kind != dag.StepSome || !job.IsDone(s.State) || s.Marked(job.MarkLosersHandled) {
			continue
		}
		if history == nil {
			history, lost = t.History(j), make([]bool, len(j.Steps))
		}
		t.MarkStep(j, uint32(i), job.MarkLosersHandled)
		for _, loser := range j.Plan.Graph.Losers(dag.StepID(i), history) {
			// An outer race has the losers of its inner races again.
			if j.Plan.Steps[loser].Step.Compensable() && !j.Steps[loser].Marked(job.MarkLosersHandled) {
				t.MarkStep(j, uint32(loser), job.MarkLosersHandled)
				lost[loser] = true
			}
		}
	}
	return lost
}

// Draining reports whether a worker still runs a canceled or timed-out attempt of a job or of one
// of its child jobs. What such an attempt does must not come after the job's compensation.
func Draining(t *txn.Tx, id record.JobID) bool { return len(DrainingJobs(t, id)) > 0 }

// DrainingJobs lists the jobs that make Draining true. Whoever waits for them across a purge has to
// keep this list, because the link from a child to its parent is purged too.
func DrainingJobs(t *txn.Tx, id record.JobID) []record.JobID {
	return slices.DeleteFunc(t.M.JobsWithRevokedLeases(), func(holder record.JobID) bool {
		if holder == id {
			return false
		}
		for j := t.Job(holder); j != nil; j = AttachedParent(t, j) {
			if j.ID == id {
				return false
			}
		}
		return true
	})
}

// HasLeases reports whether a worker still runs a part of a job that has ended.
func HasLeases(t *txn.Tx, id record.JobID) bool {
	t.SplitRanges(func(x *txn.LeaseRange) bool { return x.Ref.Job == id })
	return t.M.HasLeases(id)
}

// HadEffect reports whether a task has had an effect, as far as the cluster knows. known: it has succeeded. A task of which every attempt has
// returned an error has had none.
func HadEffect(t *txn.Tx, j *job.Job, ref record.TaskRef) (effect, known bool) {
	if b := j.ResultOf(t, ref); b != nil {
		if r := job.DecodeResult(b); !r.Dead {
			return true, true
		}
	}
	low := record.KeyAttempts(ref)
	t.Ascend(low, record.PrefixEnd(low), job.AttemptsKept+1, func(k, v []byte) {
		if _, n := record.ParseAttempt(k); n == job.StepErrorNumber {
			return
		}
		switch a := job.DecodeAttempt(bytes.Clone(v)); {
		case a.Round != j.Round:
		case a.Why == job.EndTimeout, a.Why == job.EndNoHeartbeat, a.Why == job.EndWorkerLost, a.Why == job.EndReleased, a.Why == job.EndCanceled:
			effect = true
		}
	})
	return effect, false
}

// EachBegun calls f for the items of a map that were begun, with their inputs, until f returns false.
func EachBegun(t *txn.Tx, j *job.Job, step uint32, f func(ref record.TaskRef, item []byte) bool) error {
	g := t.Group(j, step)
	if g == nil {
		return nil
	}
	t.FlushGroups(j)
	l, err := t.SourceFor(j, t).InputList(step)
	if err != nil {
		return err
	}
	var at dag.Cursor
	for n := range g.Next {
		item, next, ok, err := l.Next(at)
		if err != nil || !ok {
			return err
		}
		at = next
		t.Spend(txn.KeyCost + len(item)/txn.ReadBytesPerCost)
		if !f(record.TaskRef{Job: j.ID, Step: step, Shard: n}, item) {
			return nil
		}
	}
	return nil
}

// FinallyDue reports whether the compensation job of an ended job has to run one of its finally
// steps. As with Go's defer, the job must have got as far as the step's inputs.
func FinallyDue(t *txn.Tx, j *job.Job, i uint32) bool {
	s, step := &j.Steps[i], j.Plan.Steps[i].Step
	if s.Waiting > 0 || s.State == record.TaskSuccess || s.State == record.TaskDead || s.Compensated() {
		return false
	}
	if j.Failed && j.Reason != "" && j.FailedAt.Step == i && j.State == record.JobCanceled { // it discarded the job
		return false
	}
	if step.Lacks(func(d dag.StepID) bool { return j.Steps[d].State != record.TaskSuccess }) {
		return false
	}
	holds, err := evaluateConditions(t, j, i)
	return holds && err == nil
}

// HasBegunOrFailed reports whether a job has failed or any of its steps has begun. A job that is canceled
// before that has nothing to clean up.
func HasBegunOrFailed(t *txn.Tx, j *job.Job) bool {
	if j.State == record.JobFailure {
		return true
	}
	for _, h := range t.History(j) {
		if h.Began {
			return true
		}
	}
	return false
}
