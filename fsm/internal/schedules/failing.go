package schedules

import (
	"fmt"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// The default retry policy lasts for days, so under the policy SKIP one bad input would cost all runs
// of those days. Failing every job that is in a backoff would cost a job for each short outage, and
// would reverse sagas that a retry could finish. So a job makes way only after a long streak of
// errors, and only if a retry from the dead-letter queue can continue where it has stopped.

const (
	// minStreakMS is how long a job must have had only errors.
	minStreakMS = 3_600_000
	// maxFailing limits the jobs that make way for one run. Triggers and backfills add to the one.
	maxFailing = 10
)

// failingJob is a job that makes way, with one of its tasks that keep failing.
type failingJob struct {
	top  *job.Job
	task record.TaskRef
}

// failBlockers fails the running jobs of a SKIP schedule if all of them keep failing, and reports
// whether it did.
func failBlockers(t *txn.Tx, s *schedule, a *progress) bool {
	applies := s.overlap == fsmpb.Overlap_OVERLAP_SKIP && t.Since(meta.VersionFailingRuns)
	if !applies || a.running == 0 || a.running > maxFailing {
		return false
	}
	var ids []record.JobID
	t.Head(keyRunning(a.id, record.JobID{})[:17], maxFailing, func(k, _ []byte) {
		_, id := parseRunning(k)
		ids = append(ids, id)
	})
	survey := manage.NewSurvey(t)
	var failing []failingJob
	for _, id := range ids {
		j := t.Job(id)
		survey.Backoffs = nil
		// A compensation job belongs to a schedule if it was retried after its saga was purged.
		if !survey.OnlyBacksOff(j) || len(j.Opts.UndoOf) > 0 {
			return false
		}
		if !keepFailing(t, survey.Backoffs) || !survey.NothingToCompensate(j) {
			return false
		}
		failing = append(failing, failingJob{top: j, task: survey.Backoffs[0]})
	}
	for _, f := range failing {
		f.fail(t, s)
	}
	return true
}

// keepFailing reports whether each of the tasks has had only errors for minStreakMS. Each costs up
// to job.AttemptsKept reads, so it stops when the entry's budget is spent.
func keepFailing(t *txn.Tx, tasks []record.TaskRef) bool {
	for n, ref := range tasks {
		j := t.Job(ref.Job)
		tk := t.Task(j, ref)
		if (n > 0 && t.Spent()) || lease.IsPaused(t, j, ref, tk) {
			return false
		}
		if t.Now-lease.StreakStart(t, j, ref, tk) < minStreakMS {
			return false
		}
	}
	return true
}

// fail ends the job as its timeout would, but with the type of the task's last error.
func (f failingJob) fail(t *txn.Tx, s *schedule) {
	last := lease.LastError(t, t.Job(f.task.Job), f.task)
	at := f.task
	for at.Job != f.top.ID {
		at, _ = t.Job(at.Job).PlaceInParent()
	}
	j := f.top
	j.Failed = true
	j.FailedAt = j.Ref(at.Step)
	reason := fmt.Sprintf("step %s was still failing when the next run of schedule %s was due: %s",
		j.Plan.Steps[at.Step].Step.Name, s.name, last.GetMessage())
	j.Reason = refusal.Truncate(reason, 1024)
	lease.RecordStepError(t, j.FailedAt, &fsmpb.Error{Type: last.GetType(), Message: j.Reason, Stack: last.GetStack()})
	workflow.Abort(t, j, job.CauseFailed, record.JobFailure)
}
