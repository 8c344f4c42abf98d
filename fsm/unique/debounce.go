package unique

import (
	"slices"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/payload"
	"github.com/fanfold/fanfold/fsm/internal/submit"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
	"github.com/fanfold/fanfold/fsm/record"
)

// debounce merges a submission into the waiting job: it replaces the job's input and restarts the
// delay. A submission that differs in more than its input replaces the job instead.
func (t Tx) debounce(id record.JobID, c *fsmpb.SubmitJob, u *fsmpb.Unique, h record.KeyHash, k *uniqueKey) (txn.Answer, bool) {
	graph := t.M.GraphHash(c.Graph)
	if slices.Contains(k.merged, id) { // a repeated submission must not restore an old input
		return submit.AnswerExisting(t.Core(), k.Holder), true
	}
	j := t.Job(k.Holder)
	if !t.sameSubmission(j, c) {
		t.rememberMerged(h, k, c.Namespace)
		t.replace(k.Holder, id)
		t.setKey(h, &uniqueKey{since: k.since}) // JobCreated completes this record in the same entry
		return txn.Answer{}, false
	}
	input, r := payload.CheckValue(t.Core(), c.Input, id)
	if r != nil {
		return txn.Answer{Refusal: r}, true
	}
	payload.ReplaceInput(t.Core(), j, input)
	if t.Since(meta.VersionQueueRules) {
		manage.DropTaskInputs(t.Core(), j) // overridden task inputs would hide the new input
	}
	if due := debounceDue(t.Now, k.since, u); due > t.Now && j.NotBefore != due {
		t.ClearTimer(j.NotBefore, record.DutyStart, record.TaskRef{Job: j.ID})
		workflow.ClearJobTimeouts(t.Core(), j)
		workflow.SetStartTime(t.Core(), j, due)
		workflow.SetJobTimeouts(t.Core(), j)
		t.SetTimer(due, record.DutyStart, record.TaskRef{Job: j.ID})
	}
	if len(k.merged) == mergedMax {
		k.merged = k.merged[1:]
	}
	k.merged = append(k.merged, id)
	t.setKey(h, k)
	t.MarkChanged(j)
	return t.deduplicated(c, graph, j.ID), true
}

// debounceDue returns when a debounced job starts: one period after the last submission, but no
// later than MaxMs after the first.
func debounceDue(now, since int64, u *fsmpb.Unique) int64 {
	due := now + u.PeriodMs
	if u.MaxMs > 0 {
		due = min(due, since+u.MaxMs)
	}
	return due
}

// A submission that debounce has merged into another job has no job under its own ID. If the client
// repeated it after the key was released, it would become a new job with an outdated input. So the
// merged IDs move to a second record, which lasts as long as an idempotency key.

func mergedHash(h record.KeyHash) record.KeyHash { return record.KeyHashOf("merged", string(h[:])) }

// rememberMerged moves the merged IDs of a debounce key to the second record, before the key is
// released.
func (t Tx) rememberMerged(h record.KeyHash, k *uniqueKey, namespace string) {
	if len(k.merged) == 0 || !t.Since(meta.VersionQueueRules) {
		return
	}
	h = mergedHash(h)
	merged := k.merged
	if old := t.key(h); old != nil {
		t.dropKey(h, old)
		merged = append(old.merged, merged...)
	}
	past := &uniqueKey{
		Holder: k.Holder, namespace: namespace, merged: merged[max(0, len(merged)-mergedMax):],
		until: t.Now + submit.KeyTTLMS,
	}
	t.SetTimer(past.until, record.DutyUnique, record.TaskRef{Job: record.JobID(h)})
	t.setKey(h, past)
}

// mergedEarlier looks up a submission's ID in the second record, and returns the job that it was
// merged into.
func (t Tx) mergedEarlier(h record.KeyHash, u *fsmpb.Unique, id record.JobID) (record.JobID, bool) {
	if u.Mode == fsmpb.Unique_DEBOUNCE && t.Since(meta.VersionQueueRules) {
		if past := t.key(mergedHash(h)); past != nil && slices.Contains(past.merged, id) {
			return past.Holder, true
		}
	}
	return record.JobID{}, false
}
