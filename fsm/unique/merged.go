package unique

import (
	"slices"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// A submission that debounce has merged into another job has no job under its own ID. If the client
// repeated it after the key was released, it would become a new job with an outdated input. So the
// merged IDs move to a second record, which lasts as long as an idempotency key.

func mergedHash(h record.KeyHash) record.KeyHash { return record.KeyHashOf("merged", string(h[:])) }

// rememberMerged moves the merged IDs of a debounce key to the second record, before the key is
// released.
func (t Tx) rememberMerged(h record.KeyHash, k *uniqueKey, namespace string) {
	if len(k.merged) == 0 || !t.Since(kernel.VersionQueueRules) {
		return
	}
	h = mergedHash(h)
	merged := k.merged
	if old := t.key(h); old != nil {
		t.dropKey(h, old)
		merged = append(old.merged, merged...)
	}
	past := &uniqueKey{Holder: k.Holder, namespace: namespace, merged: merged[max(0, len(merged)-mergedMax):], until: t.Now + kernel.UserKeyMS}
	t.SetTimer(past.until, record.DutyUnique, record.TaskRef{Job: record.JobID(h)})
	t.setKey(h, past)
}

// mergedEarlier looks up a submission's ID in the second record, and returns the job that it was
// merged into.
func (t Tx) mergedEarlier(h record.KeyHash, u *fsmpb.Unique, id record.JobID) (record.JobID, bool) {
	if u.Mode == fsmpb.Unique_DEBOUNCE && t.Since(kernel.VersionQueueRules) {
		if past := t.key(mergedHash(h)); past != nil && slices.Contains(past.merged, id) {
			return past.Holder, true
		}
	}
	return record.JobID{}, false
}
