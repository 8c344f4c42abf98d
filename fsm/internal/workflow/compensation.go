package workflow

import (
	"bytes"
	"iter"
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/uncertaineffect"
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

// Compensated reports whether the steps of an ended job were compensated, which invalidates any
// result that it has.
func Compensated(t *txn.Tx, j *job.Job) bool {
	if !j.Plan.Graph.Compensable() {
		return false
	}
	u := job.ReadCompensation(t, j.ID)
	done := u != nil && u.State == job.CompensationDone
	return done && (u.Reverted || !u.Marked) // without marks, the record does not say what was reverted
}

// NotifySettled tells the features that an ended job's compensation has finished or is stuck.
func NotifySettled(t *txn.Tx, j *job.Job) { t.Env.Hooks.JobSettled(t, j) }

// TakeLosers returns, indexed by step, the compensable losers of the races that were decided since
// the last call, and marks them as handled. It returns nil if no race was decided.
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
			// The losers of an outer race include those of its inner races, which may be handled
			// already.
			if j.Plan.Steps[loser].Step.Compensable() && !j.Steps[loser].Marked(job.MarkLosersHandled) {
				t.MarkStep(j, uint32(loser), job.MarkLosersHandled)
				lost[loser] = true
			}
		}
	}
	return lost
}

// HasRevokedAttempts reports whether a worker still runs a canceled or timed-out attempt of a job
// or of one of its attached descendants. Compensation waits for such attempts, so that their
// effects cannot come after it.
func HasRevokedAttempts(t *txn.Tx, id record.JobID) bool {
	return len(JobsWithRevokedAttempts(t, id)) > 0
}

// JobsWithRevokedAttempts lists the jobs whose attempts make HasRevokedAttempts true. A caller that
// keeps waiting after a purge must save this list, because a purge also deletes the links from
// children to their parents.
func JobsWithRevokedAttempts(t *txn.Tx, id record.JobID) []record.JobID {
	return slices.DeleteFunc(t.Env.JobsWithRevokedLeases(), func(holder record.JobID) bool {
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

// HasLeases reports whether a job has any lease, revoked or not. For an ended job, that means that
// a worker may still be running one of its tasks.
func HasLeases(t *txn.Tx, id record.JobID) bool {
	t.SplitRanges(func(x *txn.LeaseRange) bool { return x.Ref.Job == id })
	return t.Env.HasLeases(id)
}

// HadEffect reports whether a task has to be treated as having had side effects. The result known
// is true if that is certain, because it has succeeded.
func HadEffect(t *txn.Tx, j *job.Job, ref record.TaskRef) (effect, known bool) {
	if b := j.ResultOf(t, ref); b != nil {
		if r := job.DecodeResult(b); !r.Dead {
			return true, true
		}
	}
	due := uncertaineffect.Due(t, j, ref)
	if due || j.Plan.Steps[ref.Step].Opts.UndoUncertain { // its history may show attempts that are compensated
		return due, false
	}
	return wasInterrupted(t, j, ref), false
}

// wasInterrupted reports whether the history of a task has an interrupted attempt in the current
// round. That covers what has no note in package uncertaineffect: finally steps, and attempts from
// before meta.VersionUnknownOutcomes.
func wasInterrupted(t *txn.Tx, j *job.Job, ref record.TaskRef) (interrupted bool) {
	low := record.KeyAttempts(ref)
	t.Ascend(low, record.PrefixEnd(low), job.AttemptsKept+1, func(k, v []byte) {
		if _, n := record.ParseAttempt(k); n == job.StepErrorNumber {
			return
		}
		if job.DecodeAttempt(bytes.Clone(v)).InterruptedIn(j.Round) {
			interrupted = true
		}
	})
	return interrupted
}

// AttachedAncestors iterates over the jobs whose compensation includes that of j, from its parent up.
func AttachedAncestors(t *txn.Tx, j *job.Job) iter.Seq[*job.Job] {
	return func(yield func(*job.Job) bool) {
		p := AttachedParent(t, j)
		for p != nil && yield(p) {
			p = AttachedParent(t, p)
		}
	}
}

// compensatesEarly reports whether a job may compensate some of its tasks while it runs.
func compensatesEarly(j *job.Job) bool {
	g := j.Plan.Graph
	mayBeCaught := func(i dag.StepID) bool { return j.Steps[i].V12Rules && g.Step(i).Options.Settled }
	return g.Races() || len(j.Plan.UndoUncertain) > 0 || slices.ContainsFunc(g.FunctionSteps(), mayBeCaught)
}

// EachStartedItem calls f with the input of each item of a map that has started, until f returns
// false.
func EachStartedItem(t *txn.Tx, j *job.Job, step uint32, f func(ref record.TaskRef, item []byte) bool) error {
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

// FinallyDue reports whether the compensation job of an ended job has to run finally step i. As
// with Go's defer, the step runs only if the job got far enough to produce its inputs.
func FinallyDue(t *txn.Tx, j *job.Job, i uint32) bool {
	s, step := &j.Steps[i], j.Plan.Steps[i].Step
	hasRun := s.State == record.TaskSuccess || s.State == record.TaskDead || s.Compensated()
	if s.Waiting > 0 || hasRun {
		return false
	}
	if step.Options.AtMostOnce {
		if interrupted, _ := HadEffect(t, j, j.Ref(i)); interrupted {
			return false
		}
	}
	// This step discarded the job, so it has already run.
	if j.Failed && j.Reason != "" && j.FailedAt.Step == i && j.State == record.JobCanceled {
		return false
	}
	if step.Lacks(func(d dag.StepID) bool { return j.Steps[d].State != record.TaskSuccess }) {
		return false
	}
	holds, err := evaluateConditions(t, j, i)
	return holds && err == nil
}

// HasBegunOrFailed reports whether a job has failed or any of its steps has started. A job that is
// canceled before either happens has nothing to clean up.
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
