// Package compensation implements compensation (sagas). When a job fails or is canceled,
// a separate compensation job runs the compensating task of each step that had an effect, in
// reverse order. The losing branches of a race are compensated in the same way while the job
// continues.
//
// JobEnded is the usual entry point. plan.go builds the compensation job, and children.go
// extends it to child jobs. A long journal takes several such jobs (pages.go), and an operator can
// cancel a job without compensation (kept_effects.go). A job.Compensation tracks the state of each compensated job.
//
// A job has at most one compensation job at a time. That job does not start while a worker still
// runs a task of the original, and the original cannot be retried until it has finished.
package compensation

import (
	"strconv"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/submit"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/uncertaineffect"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// Checker adds the invariants of compensation to the kernel's consistency check.
type Checker struct{ *kernel.Checker }

// For returns c as this package's Checker.
func For(c *kernel.Checker) Checker { return Checker{c} }

// Compensating inside the job itself would need a second set of rules for retries, dead tasks,
// limits and logs. A separate job already has all of that: it is retried by its own policy, goes to
// the dead-letter queue when it fails, and `job retry` resumes it. The price is a copy of the
// inputs and results of the compensated steps.
//
// The method advance determines what needs compensation and starts the next compensation job. Every
// event that can change the answer calls it.

// pollMS is how often a compensation job checks whether workers have stopped running the original
// job.
const pollMS = 250

// The purpose of a TimerCompensation timer, kept in the Shard of its reference. The numbers are
// stored.
const (
	timerStart    = 0 // a compensation job checks whether it can start
	timerChildren = 1 // a step that compensates child jobs continues
	timerLosers   = 2 // a running job compensates the losers of its races
)

// Fire handles a TimerCompensation timer. The job may have ended, or its id may have been reused.
func Fire(t *txn.Tx, ref record.TaskRef) {
	j := t.Job(ref.Job)
	switch {
	case j == nil || j.State.Ended():
	case ref.Shard == timerStart:
		if len(j.Opts.UndoOf) > 0 || !t.Since(meta.VersionNestedSagas) {
			workflow.Start(t, j)
		}
	case ref.Shard == timerChildren:
		compensateChildren(t, j, ref.Step)
	case j.Plan.Graph.Compensable():
		advance(t, j, recordOf(t, j))
	}
}

// setTimerSoon sets a timer for the next entry.
func setTimerSoon(t *txn.Tx, ref record.TaskRef, timer uint64) {
	ref.Shard = timer
	if due := t.Now + 1; t.Get(record.KeyTimer(due, record.TimerCompensation, ref)) == nil {
		t.SetTimer(due, record.TimerCompensation, ref)
	}
}

// recordOf returns the compensation record of a job, or an empty one.
func recordOf(t *txn.Tx, j *job.Job) *job.Compensation {
	if u := job.ReadCompensation(t, j.ID); u != nil {
		return u
	}
	return new(job.Compensation)
}

// save stores a job's compensation record. If the compensation finished before VersionNestedSagas,
// the record keeps its old format (Marked is false) until a retry of the job converts it.
func save(t *txn.Tx, j *job.Job, u *job.Compensation) {
	u.Marked = u.Marked || (t.Since(meta.VersionNestedSagas) && u.State != job.CompensationDone)
	t.SetCompensation(j.ID, u)
	t.MarkChanged(j)
}

// JobEnded starts the compensation of a job that has failed or was canceled, and records the
// outcome of a compensation job.
func JobEnded(t *txn.Tx, j *job.Job) {
	if len(j.Opts.UndoOf) > 0 {
		compensationEnded(t, j)
		return
	}
	if !j.Plan.Graph.Compensable() {
		return
	}
	if j.State != record.JobSuccess {
		compensateEnded(t, j)
	}
	reportUncompensated(t, j, j.Round == 0)
}

// compensateEnded starts the compensation of a whole job.
func compensateEnded(t *txn.Tx, j *job.Job) {
	u := recordOf(t, j)
	if !t.Since(meta.VersionNestedSagas) {
		start(t, j, u, scope{})
		return
	}
	inheritKeptEffects(t, j)
	advance(t, j, u)
	if u.State == job.CompensationRunning {
		u.Unsettled = true
		save(t, j, u)
	}
}

// RaceDecided schedules the compensation of a race's losing branches, or of the uncertain tasks that
// a job has left behind, while the job continues.
func RaceDecided(t *txn.Tx, j *job.Job) {
	if t.Since(meta.VersionNestedSagas) {
		setTimerSoon(t, record.TaskRef{Job: j.ID}, timerLosers)
	}
}

// LosersPending reports whether a job whose regular steps are done must wait for the compensation
// of race losers or uncertain tasks. This wait ensures that a successful job leaves none of their
// effects behind, unless its compensation is STUCK.
func LosersPending(t *txn.Tx, j *job.Job) bool {
	if !t.Since(meta.VersionNestedSagas) {
		return false
	}
	u := recordOf(t, j)
	advance(t, j, u)
	return u.State == job.CompensationRunning
}

// advance starts the next compensation job of j, if one is needed and none is running or stuck.
func advance(t *txn.Tx, j *job.Job, u *job.Compensation) {
	switch {
	case u.State != 0:
	case u.DueForWhole(j):
		start(t, j, u, scope{})
	default:
		startPartial(t, j, u)
	}
}

// startPartial compensates the losers of races, or else the uncertain tasks that the job has
// continued without.
func startPartial(t *txn.Tx, j *job.Job, u *job.Compensation) {
	if j.Plan.Graph.Races() {
		if lost := workflow.TakeLosers(t, j); lost != nil {
			start(t, j, u, scope{steps: lost})
		}
	}
	if u.State != 0 {
		return
	}
	if s, found := leftBehind(t, j); found {
		start(t, j, u, s)
	}
}

// start creates the compensation job of j. It reports false if there is nothing to compensate.
func start(t *txn.Tx, j *job.Job, u *job.Compensation, s scope) (needed bool) {
	graph, input, next, err := plan(t, j, s)
	if err == nil && graph == nil {
		return false
	}
	u.Next = next
	cause := []string{"undo", string(j.ID[:]), strconv.Itoa(int(j.Round))}
	if t.Since(meta.VersionNestedSagas) {
		u.Count++
		cause = append(cause, strconv.Itoa(int(u.Count)))
	}
	u.State = job.CompensationRunning
	u.Why = ""
	u.Partial = s.partial()
	u.UncertainOnly = s.uncertainOnly
	var stable bool
	if u.By, stable = submit.StableIDIn(t, j, "undo", uint64(u.Count)); !stable {
		u.By = job.DerivedID(t.Wall, cause...)
	}
	if err == nil {
		err = submit.SubmitDerived(t, j, u.By, dag.Encode(graph), input, &fsmpb.JobOptions{UndoOf: j.ID[:], Unique: j.KeyOfCompensation()})
	}
	if err != nil {
		u.State = job.CompensationStuck
		u.By = record.JobID{}
		u.Why = refusal.Truncate(err.Error(), 1024)
	}
	save(t, j, u)
	return true
}

// JobDue delays a compensation job while a worker still runs a task of the original job, and
// reports whether it did.
func JobDue(t *txn.Tx, j *job.Job) (held bool) {
	if !JobHeld(t, j) {
		return false
	}
	t.SetTimer(t.Now+pollMS, record.TimerCompensation, record.TaskRef{Job: j.ID, Shard: timerStart})
	return true
}

// JobHeld reports whether a compensation job has to wait for workers.
func JobHeld(t *txn.Tx, j *job.Job) bool {
	of := record.JobID(j.Opts.UndoOf)
	if !t.Since(meta.VersionNestedSagas) {
		return workflow.HasLeases(t, of)
	}
	return workflow.HasRevokedAttempts(t, of) || cancelingChildren(t, of)
}

// cancelingChildren reports whether the child jobs of a job's items are about to be canceled, which
// happens in a later entry than the end of their step.
func cancelingChildren(t *txn.Tx, id record.JobID) bool {
	j := t.Job(id)
	for i := 0; j != nil && j.Plan.Graph.Parental() && i < len(j.Steps); i++ {
		if j.Plan.Steps[i].Step.Kind == dag.StepJobs && j.Steps[i].State.Ended() &&
			t.Get(record.KeyTimer(t.Now+1, record.TimerChildJobs, j.Ref(uint32(i)))) != nil {
			return true
		}
	}
	return false
}

// compensationEnded records how a compensation job has ended.
func compensationEnded(t *txn.Tx, by *job.Job) {
	j := t.Job(record.JobID(by.Opts.UndoOf))
	if j == nil {
		return // it was purged meanwhile
	}
	u := job.ReadCompensation(t, j.ID)
	if u == nil || u.By != by.ID || u.State == 0 {
		return
	}
	u.Marked = t.Since(meta.VersionNestedSagas)
	if by.State == record.JobSuccess {
		markCompensated(t, j, u, by)
	} else {
		u.State, u.Why = job.CompensationStuck, "job "+by.ID.String()+" ended as "+by.State.String()
	}
	save(t, j, u)
	if !u.Marked {
		return
	}
	advance(t, j, u)
	if j.State.Ended() {
		reportUncompensated(t, j, false)
	}
	if u.State != job.CompensationRunning {
		release(t, j, u)
	}
}

// markCompensated marks the steps of j that a successful compensation job has covered, and starts
// the next page if there is one.
func markCompensated(t *txn.Tx, j *job.Job, u *job.Compensation, by *job.Job) {
	markIfComplete(t, j, u)
	for i := range by.Plan.Steps {
		step := by.Plan.Steps[i].Step
		n, ok := compensatedStep(j, step.Name)
		switch {
		case !ok || (step.Kind == dag.StepCompensate && !revertedChildren(t, by, uint32(i))):
		case u.Next != nil && u.Next.Step == uint32(n):
			u.PartlyReverted = uint32(n) + 1
		default:
			markStep(t, j, u, uint32(n))
		}
	}
	if startNextPage(t, j, u) {
		return
	}
	u.State = job.CompensationDone
	if u.Partial {
		u.State = 0
		u.Partial = false
		u.UncertainOnly = false
	}
}

// markStep records that step n of j has been compensated.
func markStep(t *txn.Tx, j *job.Job, u *job.Compensation, n uint32) {
	if !j.Steps[n].Compensated() { // a function has many steps in its compensation job
		uncertaineffect.Compensated(t, j, n)
	}
	if u.UncertainOnly && keepsResult(t, j, n) {
		if j.Plan.Steps[n].Step.Function() {
			markReverted(t, j.Ref(n))
		}
		return
	}
	workflow.MarkCompensated(t, j, u, n)
	revertsJob := u.Marked && !u.Partial && !j.Plan.Steps[n].Step.Finally
	u.Reverted = u.Reverted || revertsJob
}

// release wakes whatever waits for the compensation of a job.
func release(t *txn.Tx, j *job.Job, u *job.Compensation) {
	if !u.Waiter.Job.IsZero() {
		setTimerSoon(t, u.Waiter, timerChildren)
	}
	unsettled := u.Unsettled
	u.Waiter, u.Unsettled = record.TaskRef{}, false
	save(t, j, u)
	switch {
	case unsettled:
		workflow.NotifySettled(t, j)
	case !j.State.Ended():
		t.DeferToNextEntry(j)
	}
}

// JobPurged wakes whatever waits for the compensation of a job that is about to be purged.
func JobPurged(t *txn.Tx, j *job.Job) {
	if !j.Plan.Graph.Compensable() || !t.Since(meta.VersionNestedSagas) {
		return
	}
	u := recordOf(t, j)
	if u.State == job.CompensationRunning {
		release(t, j, u)
	}
	rememberPurgedChild(t, j, u)
}

// MayRunAgain rejects the retry of a job whose compensation has not finished.
func MayRunAgain(r job.Reader, j *job.Job) *refusal.Refusal {
	if !j.Plan.Graph.Compensable() {
		return nil
	}
	return job.ReadCompensation(r, j.ID).MayRetry(j.ID)
}

// JobReopened updates the compensation record when a job or its compensation job is retried.
func JobReopened(t *txn.Tx, j *job.Job) {
	id, state := j.ID, job.CompensationState(0)
	if len(j.Opts.UndoOf) > 0 {
		id, state = record.JobID(j.Opts.UndoOf), job.CompensationRunning
	} else if !j.Plan.Graph.Compensable() {
		return
	} else if uncertaineffect.KeepsEffects(t, j) {
		t.Del(job.KeyKeepsEffects(id))
	}
	u := job.ReadCompensation(t, id)
	// The record may belong to a later compensation job than the one that is retried.
	if u == nil || (state == job.CompensationRunning && u.By != j.ID && t.Since(meta.VersionNestedSagas)) {
		return
	}
	u.State, u.Why = state, ""
	if state == 0 {
		u.Requested, u.Reverted = false, false
	}
	t.SetCompensation(id, u)
}
