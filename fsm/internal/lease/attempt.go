package lease

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/uncertaineffect"
)

// DescribeAttempt returns the number, worker and times of the attempt under lease l, which ends
// now.
func DescribeAttempt(t *txn.Tx, tk *job.Task, s *dispatch.Session, l *dispatch.Lease) job.Run {
	return job.Run{Number: tk.Attempts + 1, Round: t.Job(l.Ref.Job).Round, Session: s.ID, Worker: s.Worker, Began: l.GrantedMS, Ended: t.Now}
}

// RecordAttempt adds the attempt under lease l to the task's history and to the meters.
// Precondition: tk.Attempts does not count this attempt yet.
//
// Callers do not record snoozes and rate-limited attempts. Those are not failures, can repeat
// without limit, and would push the failures out of the history.
func RecordAttempt(t *txn.Tx, ref record.TaskRef, tk *job.Task, s *dispatch.Session, f record.Fence, l *dispatch.Lease, why job.AttemptEnd, e *fsmpb.Error) {
	StoreAttempt(t, ref, tk, job.Attempt{Run: DescribeAttempt(t, tk, s, l), Fence: f, Why: why, Err: e})
	j := t.Env.Jobs[l.Ref.Job] // DescribeAttempt has loaded it
	t.MeterEnd(j, ref, why, l.GrantedMS, 1)
	if why.Interrupted() {
		uncertaineffect.Note(t, j, ref, uncertaineffect.Unknown)
	}
}

// StoreAttempt appends a to the task's history, which keeps the first attempt and the latest ones,
// job.AttemptsKept in all.
func StoreAttempt(t *txn.Tx, ref record.TaskRef, tk *job.Task, a job.Attempt) {
	tk.Tries++
	tk.Dirty = true
	t.Set(record.KeyAttempt(ref, tk.Tries), a.Encode())
	if tk.Tries > job.AttemptsKept {
		t.Del(record.KeyAttempt(ref, tk.Tries-job.AttemptsKept+1))
	}
}

// RecordStepError stores an error that belongs to a step rather than to one of its attempts, such
// as an invalid input or the job's timeout.
func RecordStepError(t *txn.Tx, ref record.TaskRef, e *fsmpb.Error) {
	a := job.Attempt{Began: t.Now, Ended: t.Now, Fence: record.Fence{Index: t.Index}, Why: job.EndError, Err: e}
	t.Set(record.KeyAttempt(ref, job.StepErrorNumber), a.Encode())
}

// DropAttempts deletes the attempt history of a task.
func DropAttempts(t *txn.Tx, ref record.TaskRef, tk *job.Task) {
	for n := uint32(1); n <= tk.Tries; n++ {
		if job.AttemptKept(n, tk.Tries) {
			t.Del(record.KeyAttempt(ref, n))
		} else {
			n = tk.Tries - job.AttemptsKept + 1
		}
	}
}

// LastError returns the error of a task's last recorded attempt, or nil if there is none.
func LastError(t *txn.Tx, j *job.Job, ref record.TaskRef) *fsmpb.Error {
	if tk := t.Task(j, ref); tk != nil && tk.Tries > 0 {
		return job.DecodeAttempt(t.MustGet(record.KeyAttempt(ref, tk.Tries))).Err
	}
	return nil
}

// JobError returns the error that failed a job: that of the step, or of the step's last attempt.
func JobError(t *txn.Tx, j *job.Job) *fsmpb.Error {
	if b := t.Get(record.KeyAttempt(j.FailedAt, job.StepErrorNumber)); b != nil {
		return job.DecodeAttempt(b).Err
	}
	return LastError(t, j, j.FailedAt)
}

// LogRepeatedReleases logs a task for `fanfold doctor` if workers have released its last
// txn.RepeatedReleases attempts. Precondition: the latest release is recorded.
func LogRepeatedReleases(t *txn.Tx, j *job.Job, ref record.TaskRef, tk *job.Task) {
	if tk.Tries < txn.RepeatedReleases {
		return
	}
	for n := range uint32(txn.RepeatedReleases) {
		if b := t.Get(record.KeyAttempt(ref, tk.Tries-n)); b == nil || job.DecodeAttempt(b).Why != job.EndReleased {
			return
		}
	}
	t.Env.Releases.Note(txn.ReleasedTask{Job: j.ID, Step: j.Plan.Steps[ref.Step].Step.Name, AtMS: t.Wall})
}
