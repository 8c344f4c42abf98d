package kernel

import (
	"cmp"

	"github.com/fanfold/fanfold/fsm/record"
)

// KeepEndInKey stores a job's outcome in its idempotency key, which may outlive the job. It is
// called when an ended job is purged or retried. A first run that succeeded costs no write.
func (t *Tx) KeepEndInKey(j *Job) {
	if j.Key == "" || j.State == record.JobSuccess && j.Round == 0 || !t.Since(VersionQueueRules) {
		return
	}
	h := userKeyHash(j.Namespace, j.Key)
	if k := t.userKey(h); k != nil && k.job == j.ID {
		k.namespace, k.ended = j.Namespace, j.State
		t.Set(record.KeyUserKey(h), k.encode())
	}
}

// EndOfKey returns how the purged job of an idempotency key ended.
func (t *Tx) EndOfKey(namespace, key string) record.JobState {
	if k := t.userKey(userKeyHash(namespace, key)); k != nil {
		return cmp.Or(k.ended, record.JobSuccess)
	}
	return record.JobSuccess
}

// DropUserKeyOf removes a job's idempotency key. Keys from before VersionQueueRules can be traced
// to their namespace only through their job.
func (t *Tx) DropUserKeyOf(j *Job) {
	h := userKeyHash(j.Namespace, j.Key)
	if k := t.userKey(h); k != nil && k.job == j.ID {
		t.dropUserKey(h, k)
	}
}

// DropUserKeyIn removes the stored idempotency key with hash h if it belongs to the namespace.
func (t *Tx) DropUserKeyIn(namespace string, h record.KeyHash, stored []byte) {
	if k := decodeUserKey(stored); k.namespace == namespace {
		t.dropUserKey(h, k)
	}
}

func (t *Tx) dropUserKey(h record.KeyHash, k *userKey) {
	if k.until != 0 {
		t.ClearTimer(k.until, record.DutyUserKey, record.TaskRef{Job: record.JobID(h)})
	}
	t.Del(record.KeyUserKey(h))
}
