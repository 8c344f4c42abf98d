package unique

import (
	"slices"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/payload"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/submit"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// debounce merges a submission into the waiting job: it replaces the job's input and restarts the
// delay. A submission that differs in more than its input replaces the job instead.
func debounce(
	t *txn.Tx, id record.JobID, c *fsmpb.SubmitJob, u *fsmpb.Unique, h record.KeyHash, k *uniqueKey,
	supersede Superseder,
) (txn.Answer, bool) {
	graph := t.Env.GraphHash(c.Graph)
	if slices.Contains(k.merged, id) { // a repeated submission must not restore an old input
		return submit.AnswerExisting(t, k.Holder), true
	}
	j := t.Job(k.Holder)
	if !sameSubmission(t, j, c) {
		rememberMerged(t, h, k, c.Namespace)
		replace(t, k.Holder, id, supersede)
		setKey(t, h, &uniqueKey{since: k.since}) // JobCreated completes this record in the same entry
		return txn.Answer{}, false
	}
	input, r := payload.CheckValue(t, c.Input, id)
	if r != nil {
		return txn.Answer{Refusal: r}, true
	}
	payload.ReplaceInput(t, j, input)
	if t.Since(meta.VersionQueueRules) {
		manage.DropTaskInputs(t, j) // overridden task inputs would hide the new input
	}
	if due := debounceDue(t.Now, k.since, u); due > t.Now {
		k.started = false
		moveStart(t, j, due)
	}
	if len(k.merged) == mergedMax {
		k.merged = k.merged[1:]
	}
	k.merged = append(k.merged, id)
	setKey(t, h, k)
	t.MarkChanged(j)
	return deduplicated(t, c, graph, j.ID), true
}

// moveStart changes the start time of a debounced job that has not started.
func moveStart(t *txn.Tx, j *job.Job, due int64) {
	if j.NotBefore == due {
		return
	}
	t.ClearTimer(j.NotBefore, record.TimerStartJob, record.TaskRef{Job: j.ID})
	workflow.ClearJobTimeouts(t, j)
	workflow.SetStartTime(t, j, due)
	workflow.SetJobTimeouts(t, j)
	t.SetTimer(due, record.TimerStartJob, record.TaskRef{Job: j.ID})
}

// From VersionDebounceOrder, a job that starts exchanges its debounce key for a second one, the
// running key, which it holds until it has settled. While that is held, the next job postpones its
// start, so it keeps absorbing submissions. Otherwise the older input could be processed last.
//
// The next job polls for a backoff of the older one. A hook would spare those timers, but any change
// in a family can leave it with nothing but backoffs.

// The polling interval is a quarter of the wait so far, within these limits.
const (
	olderPollMinMS = 250
	olderPollMaxMS = 60_000
)

func runningHash(h record.KeyHash) record.KeyHash { return record.KeyHashOf("running", string(h[:])) }

// startDebounced is called when the holder j of a debounce key is due. It reports whether j must
// wait for an older job, which it cancels if that is in a backoff.
func startDebounced(t *txn.Tx, j *job.Job, h record.KeyHash, k *uniqueKey) (waits bool) {
	older := readKey(t, runningHash(h))
	if older != nil && older.draining && !stillDraining(t, older) {
		dropKey(t, runningHash(h), older)
		older = nil
	}
	if older == nil {
		rememberMerged(t, h, k, j.Namespace)
		dropKey(t, h, k)
		if t.Since(meta.VersionDebounceOrder) {
			setKey(t, runningHash(h), &uniqueKey{Holder: j.ID})
		}
		return false
	}
	k.started = true
	setKey(t, h, k)
	if older.draining {
		moveStart(t, j, max(older.until, t.Now+1)) // when that key is checked next
		return true
	}
	moveStart(t, j, t.Now+min(max((t.Now-k.since)/4, olderPollMinMS), olderPollMaxMS))
	if manage.NewSurvey(t).OnlyBacksOff(t.Job(older.Holder)) {
		// j exists already, so it cannot take the older job's place in a batch.
		replace(t, older.Holder, j.ID, func(*txn.Tx, *job.Job, record.JobID) {})
	}
	return true
}

// wakeDebounced lets the job that has postponed its start for the settled job older check again.
func wakeDebounced(t *txn.Tx, older *job.Job) {
	if k := readKey(t, hashOf(older)); k != nil && k.started {
		moveStart(t, t.Job(k.Holder), t.Now+1)
	}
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
func rememberMerged(t *txn.Tx, h record.KeyHash, k *uniqueKey, namespace string) {
	if len(k.merged) == 0 || !t.Since(meta.VersionQueueRules) {
		return
	}
	h = mergedHash(h)
	merged := k.merged
	if old := readKey(t, h); old != nil {
		dropKey(t, h, old)
		merged = append(old.merged, merged...)
	}
	past := &uniqueKey{
		Holder: k.Holder, namespace: namespace, merged: merged[max(0, len(merged)-mergedMax):],
		until: t.Now + submit.KeyTTLMS,
	}
	t.SetTimer(past.until, record.TimerUniqueKey, record.TaskRef{Job: record.JobID(h)})
	setKey(t, h, past)
}

// mergedEarlier looks up a submission's ID in the second record, and returns the job that it was
// merged into.
func mergedEarlier(t *txn.Tx, h record.KeyHash, u *fsmpb.Unique, id record.JobID) (record.JobID, bool) {
	if u.Mode == fsmpb.Unique_DEBOUNCE && t.Since(meta.VersionQueueRules) {
		if past := readKey(t, mergedHash(h)); past != nil && slices.Contains(past.merged, id) {
			return past.Holder, true
		}
	}
	return record.JobID{}, false
}
