package batches

import (
	"slices"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/submit"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// A batch waits for whichever job does the work of a submission. That may be an existing job that
// deduplicated the submission, or a later job that superseded it. Such a job lists the batch in its
// option other_batches.

// otherBatchesMax limits how many batches may wait for one job, besides the one it was submitted
// to.
const otherBatchesMax = 100

// Member reports whether a job belongs to any batch.
func Member(j *job.Job) bool { return len(j.Opts.Batch)+len(j.Opts.OtherBatches) > 0 }

func batchesOf(j *job.Job) (ids []record.BatchID) {
	for _, raw := range append([][]byte{j.Opts.Batch}, j.Opts.OtherBatches...) {
		if id, ok := record.JobIDOf(raw); ok {
			ids = append(ids, id)
		}
	}
	return ids
}

// Adopt adds an existing job to the batch of a submission that was deduplicated against that job.
// It returns a, or a refusal.
//
// Refusals: those of MayJoin, and TOO_LARGE.
func Adopt(t *txn.Tx, c *fsmpb.SubmitJob, a txn.Answer) txn.Answer {
	if !a.Existing || len(c.Options) == 0 || !t.Since(meta.VersionQueueRules) {
		return a
	}
	o, err := job.ParseOptions(c.Options)
	id, ok := record.JobIDOf(o.GetBatch())
	if err != nil || !ok {
		return a
	}
	b, j := readBatch(t, id), t.Job(a.Job)
	if b == nil || (j == nil && t.Get(keyMember(id, a.Job)) != nil) || (j != nil && slices.Contains(batchesOf(j), id)) {
		return a // the batch is gone, or already has the job
	}
	if r := MayJoin(t, c, o.Batch); r != nil {
		return txn.Answer{Refusal: r}
	}
	state := a.State
	if j == nil {
		state = submit.OutcomeOfKey(t, c.Namespace, c.Key)
	} else if !linkBatch(t, j, id) {
		return txn.Reject(refusal.CodeTooLarge,
			"%d other batches already wait for job %s, which answers this submission: delete some of them",
			otherBatchesMax, j.ID)
	}
	addMember(t, b, a.Job)
	if state.Ended() {
		memberEnded(t, b, a.Job, state)
	} else {
		setBatch(t, b)
	}
	return a
}

// linkBatch adds a batch to the job's other batches, and drops those that were deleted. It reports
// false if the job is at the limit.
func linkBatch(t *txn.Tx, j *job.Job, id record.BatchID) bool {
	if slices.Contains(batchesOf(j), id) {
		return true
	}
	var others []string
	for _, raw := range j.Opts.OtherBatches {
		t.Spend(txn.KeyCost)
		if other, ok := record.JobIDOf(raw); ok && readBatch(t, other) != nil {
			others = append(others, string(raw))
		}
	}
	if len(others) >= otherBatchesMax {
		return false
	}
	j.SetOtherBatches(append(others, string(id[:])))
	return true
}

// Supersede removes a job that is about to be replaced from its batches. They keep counting it
// until Inherit adds the replacement, so that none of them can finish in between.
func Supersede(t *txn.Tx, old *job.Job, by record.JobID) {
	if !t.Since(meta.VersionQueueRules) {
		return
	}
	s := currentSubmission(t)
	for _, id := range batchesOf(old) {
		b, key := readBatch(t, id), keyMember(id, old.ID)
		isOpen := b != nil && b.ending == 0 && !b.state.Ended()
		if isOpen && t.Get(key) != nil && len(s.inherited) < otherBatchesMax {
			t.Del(key)
			s.successor, s.inherited = by, append(s.inherited, id)
		}
	}
}

// Inherit puts a new job into the batches of the jobs that it has superseded.
func Inherit(t *txn.Tx, j *job.Job) {
	s := currentSubmission(t)
	if s.successor != j.ID {
		return
	}
	inherited := s.inherited
	s.successor, s.inherited = record.JobID{}, nil
	for _, id := range inherited {
		b := readBatch(t, id)
		linkBatch(t, j, id) // cannot fail: Supersede has applied the limit
		addMember(t, b, j.ID)
		b.total--
		b.live--
		setBatch(t, b)
	}
}
