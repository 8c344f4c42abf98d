package workflow

import (
	"bytes"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// keepRun stores the attempts of a finished run before its records are deleted, and drops those of
// the oldest run that was kept. If the run has too many, it prefers the attempts of plain steps to
// those of maps and folds, and failed items to successful ones.
func keepRun(t *txn.Tx, j *job.Job, run uint64) {
	if !t.Since(meta.VersionPastRuns) {
		return
	}
	s := runSummary{t: t}
	for i := range uint32(len(j.Steps)) {
		if sp := &j.Plan.Steps[i]; sp.Plain() && !sp.Step.Waits() {
			s.addTask(j, i)
		}
	}
	for _, part := range []byte{record.PartAttempt, record.PartResult} {
		for i := range uint32(len(j.Steps)) {
			if !j.Plan.Steps[i].Plain() {
				s.addItems(job.KeyStepPart(j.ID, part, i), part)
			}
		}
	}
	if len(s.attempts) > 0 {
		b := job.EncodePastRun(s.attempts)
		t.Spend(txn.KeyCost + len(b)/txn.WriteBytesPerCost)
		t.Set(job.KeyPastRun(j.ID, run), b)
	}
	if run >= job.PastRunsKept {
		t.Del(job.KeyPastRun(j.ID, run-job.PastRunsKept))
	}
}

// DeleteRunInfo deletes what continue-as-new has recorded about a job that is deleted key by key.
func DeleteRunInfo(t *txn.Tx, j *job.Job) {
	if t.Since(meta.VersionPastRuns) {
		current := job.ReadRunInfo(t, j.ID).Number
		for run := job.OldestPastRun(current); run < current; run++ {
			t.Spend(txn.KeyCost)
			t.Del(job.KeyPastRun(j.ID, run))
		}
	}
	t.Del(record.KeyData(j.ID, record.PartRun))
}

// runSummary collects up to job.PastAttemptsKept attempts.
type runSummary struct {
	t        *txn.Tx
	attempts []job.PastAttempt
}

func (s *runSummary) room() int { return job.PastAttemptsKept - len(s.attempts) }

// addTask adds the attempts of a plain step. It reads them by key, because a scan would step over
// the deleted records of all earlier runs.
func (s *runSummary) addTask(j *job.Job, i uint32) {
	ref, tries := j.Ref(i), j.Steps[i].Tries
	for n := uint32(1); n <= tries && s.room() > 0; n++ {
		if !job.AttemptKept(n, tries) {
			n = tries - job.AttemptsKept + 1
		} else if b := s.t.Get(record.KeyAttempt(ref, n)); b != nil {
			s.addFailure(ref, n, b)
		}
	}
	if s.room() == 0 {
		return
	}
	if b := j.ResultOf(s.t, ref); b != nil {
		s.addSuccess(ref, b)
	}
}

// addItems adds the attempt records or the results under a prefix.
func (s *runSummary) addItems(prefix []byte, part byte) {
	if s.room() == 0 {
		return
	}
	s.t.Ascend(prefix, record.PrefixEnd(prefix), s.room(), func(k, b []byte) {
		if part == record.PartResult {
			s.addSuccess(record.ParseTaskPart(k), b)
		} else if ref, n := record.ParseAttempt(k); n != job.StepErrorNumber {
			s.addFailure(ref, n, bytes.Clone(b))
		}
	})
}

func (s *runSummary) addFailure(ref record.TaskRef, n uint32, b []byte) {
	s.t.Spend(txn.KeyCost + len(b)/txn.ReadBytesPerCost)
	a := job.DecodeAttempt(b)
	if a.Err != nil {
		a.Err = &fsmpb.Error{Type: a.Err.Type, Message: refusal.Truncate(a.Err.Message, job.PastErrorBytes)}
	}
	s.attempts = append(s.attempts, job.PastAttempt{Step: ref.Step, Shard: ref.Shard, Try: n, Attempt: *a})
}

func (s *runSummary) addSuccess(ref record.TaskRef, b []byte) {
	s.t.Spend(txn.KeyCost + len(b)/txn.ReadBytesPerCost)
	if r := job.DecodeResult(b); !r.Dead && r.By.Session != 0 {
		a := job.Attempt{Run: r.By, Fence: r.Fence, Why: job.EndSuccess}
		s.attempts = append(s.attempts, job.PastAttempt{Step: ref.Step, Shard: ref.Shard, Attempt: a})
	}
}
