package lease

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/record"
)

// RunOf describes the attempt under a lease that ends now.
func RunOf(t *txn.Tx, tk *job.Task, s *dispatch.Session, l *dispatch.Lease) job.Run {
	return job.Run{Number: tk.Attempts + 1, Round: t.Job(l.Ref.Job).Round, Session: s.ID, Worker: s.Worker, Began: l.GrantedMS, Ended: t.Now}
}

// RecordAttempt records how the attempt under a lease ended. Precondition: the attempt is not charged yet.
// A snooze, and an answer that it is too early, are not recorded: they are no failures, may repeat without end, and would push the failures out.
func RecordAttempt(t *txn.Tx, ref record.TaskRef, tk *job.Task, s *dispatch.Session, f record.Fence, l *dispatch.Lease, why job.AttemptEnd, e *fsmpb.Error) {
	StoreAttempt(t, ref, tk, job.Attempt{Run: RunOf(t, tk, s, l), Fence: f, Why: why, Err: e})
	t.MeterEnd(t.M.Jobs[l.Ref.Job], ref, why, l.GrantedMS, 1) // RunOf has loaded the job
}

func StoreAttempt(t *txn.Tx, ref record.TaskRef, tk *job.Task, a job.Attempt) {
	tk.Tries++
	tk.Dirty = true
	t.Set(record.KeyAttempt(ref, tk.Tries), a.Encode())
	if tk.Tries > job.AttemptsKept {
		t.Del(record.KeyAttempt(ref, tk.Tries-job.AttemptsKept+1))
	}
}

// RecordStepError records an error that no attempt has.
func RecordStepError(t *txn.Tx, ref record.TaskRef, e *fsmpb.Error) {
	a := job.Attempt{Run: job.Run{Began: t.Now, Ended: t.Now}, Fence: record.Fence{Index: t.Index}, Why: job.EndError, Err: e}
	t.Set(record.KeyAttempt(ref, job.StepErrorNumber), a.Encode())
}

// DropAttempts removes the attempts of a plain step.
func DropAttempts(t *txn.Tx, ref record.TaskRef, tk *job.Task) {
	for n := uint32(1); n <= tk.Tries; n++ {
		if job.AttemptKept(n, tk.Tries) {
			t.Del(record.KeyAttempt(ref, n))
		} else {
			n = tk.Tries - job.AttemptsKept + 1
		}
	}
}

// LastError is that of a dead item's last attempt.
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

// NoteRelease is called when the release of an attempt has been recorded.
func NoteRelease(t *txn.Tx, j *job.Job, ref record.TaskRef, tk *job.Task) {
	if tk.Tries < txn.RepeatedReleases {
		return
	}
	for n := range uint32(txn.RepeatedReleases) {
		if b := t.Get(record.KeyAttempt(ref, tk.Tries-n)); b == nil || job.DecodeAttempt(b).Why != job.EndReleased {
			return
		}
	}
	t.M.Releases.Note(txn.ReleasedTask{Job: j.ID, Step: j.Plan.Steps[ref.Step].Step.Name, AtMS: t.Wall})
}
