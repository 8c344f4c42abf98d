package lease

import (
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// A streak is a task's latest attempts, as far back as only errors have delayed it. A schedule fails
// a job whose streak is long. Snoozes, rate limits, holds and pauses leave no attempt record, so
// they mark the record before them. Otherwise two errors with an hour of polling between them would
// look like an hour of errors.

// EndStreak notes that something other than an error delays a task. Only jobs of schedules pay for it.
func EndStreak(t *txn.Tx, j *job.Job, ref record.TaskRef, tk *job.Task) {
	if tk.Attempts == 0 || len(j.FamilySchedule()) == 0 || !t.Since(meta.VersionFailingRuns) {
		return
	}
	// The first record is marked too, because it outlives the latest.
	for _, n := range []uint32{1, tk.Tries} {
		t.Spend(txn.KeyCost)
		if a, ok := job.ReadAttempt(t, ref, n); ok && !a.EndsStreak {
			a.EndsStreak = true
			t.Set(record.KeyAttempt(ref, n), a.Encode())
		}
	}
}

// StreakStart returns when the first known error of a task's streak occurred, or t.Now if it has none.
// Attempts that were released or lost their worker neither begin nor end a streak.
func StreakStart(t *txn.Tx, j *job.Job, ref record.TaskRef, tk *job.Task) int64 {
	start := t.Now
	left := tk.Attempts // earlier errors belong to another round, or to a function's earlier step
	for n := tk.Tries; n > 0 && left > 0; n-- {
		if !job.AttemptKept(n, tk.Tries) {
			if j.Plan.Steps[ref.Step].Step.Function() { // it may have made progress in the gap
				break
			}
			n = 1
		}
		t.Spend(txn.KeyCost)
		a, ok := job.ReadAttempt(t, ref, n)
		if !ok || a.EndsStreak || a.Round != j.Round {
			break
		}
		if a.Why == job.EndError || a.Why == job.EndTimeout || a.Why == job.EndNoHeartbeat {
			start = a.Ended
			left--
		}
	}
	return start
}

// IsPaused reports whether a task's job, queue or kind is paused. A pause of one fairness key counts
// only while the task is queued.
func IsPaused(t *txn.Tx, j *job.Job, ref record.TaskRef, tk *job.Task) bool {
	sp := &j.Plan.Steps[ref.Step]
	return j.State == record.JobPaused || t.Env.QueueByID(sp.Queue).Paused || t.Env.HasPause(sp.KindOf(ref), tk.Part)
}
