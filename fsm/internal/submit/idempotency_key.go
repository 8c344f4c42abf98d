package submit

import (
	"cmp"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
	"github.com/fanfold/fanfold/fsm/record"
)

// The user's idempotency key makes a submission that is repeated, by another process or under another
// id, the same job: for 24 h from the submission, and for as long as the job runs. After that the key is
// as good as new.
//
// The naive way, the key's life being the job's, breaks both ways: a job that is purged after a minute
// forgets its key in that minute, and one that is kept for a year blocks it for a year. So the key has a
// record and a timer of its own, and a sum of what was submitted, for the job may be gone before it.

// KeyTTLMS is how long an idempotency key is remembered, from its submission on: 24 h.
const KeyTTLMS = 24 * 3_600_000

// IdempotencyKey is the record of an idempotency key.
//
// Invariant: until is not 0 while the key has its timer; when that has fired, the record stays only
// while the job runs.
type IdempotencyKey struct {
	Job     record.JobID
	Sum     [16]byte // WorkflowSum, or submissionSum before VersionRepeats
	UntilMS int64    // unix ms

	// From VersionQueueRules on:
	namespace string
	ended     record.JobState // how the job ended, once it is purged; 0 stands for success
}

func (k *IdempotencyKey) Encode() []byte {
	e := record.NewEncoder(48)
	e.Raw(k.Job[:])
	e.Raw(k.Sum[:])
	e.Int(k.UntilMS)
	if k.namespace != "" {
		e.Str(k.namespace)
		e.Byte(byte(k.ended))
	}
	return e
}

func DecodeKey(b []byte) *IdempotencyKey {
	d := record.NewDecoder("idempotency key", b)
	k := new(IdempotencyKey)
	copy(k.Job[:], d.Raw(16))
	copy(k.Sum[:], d.Raw(16))
	k.UntilMS = d.Int()
	if len(d.B) > 0 {
		k.namespace, k.ended = d.Str(), record.JobState(d.Byte())
	}
	d.End()
	return k
}

func KeyHash(namespace, key string) record.KeyHash { return record.KeyHashOf(namespace, key) }

// submissionSum tells two submissions apart that use the same key.
func submissionSum(graph record.GraphHash, input *fsmpb.Value) [16]byte {
	e := record.NewEncoder(64 + len(input.GetInline()))
	e.Raw(graph[:])
	return workflow.SumWithInput(e, input)
}

func readKey(t *txn.Tx, h record.KeyHash) *IdempotencyKey {
	if b := t.Get(record.KeyUserKey(h)); b != nil {
		return DecodeKey(b)
	}
	return nil
}

// jobIDReused reports whether the ID in a key now belongs to a job that was created after the key.
func jobIDReused(t *txn.Tx, k *IdempotencyKey) bool {
	if k.UntilMS == 0 || !t.Since(meta.VersionReusedIDs) { // without a timer the key lasts as long as its job
		return false
	}
	j := t.Job(k.Job)
	return j != nil && j.CreatedMS > k.UntilMS-KeyTTLMS
}

// RememberKey ties a submission's idempotency key to the job that answered it. Precondition: the key is
// free.
func RememberKey(t *txn.Tx, c *fsmpb.SubmitJob, graph record.GraphHash, id record.JobID) {
	if c.Key != "" {
		storeKey(t, c, graph, workflowOf(t, graph, c), id)
	}
}

func storeKey(t *txn.Tx, c *fsmpb.SubmitJob, graph record.GraphHash, name string, id record.JobID) {
	if c.Key == "" {
		return
	}
	h := KeyHash(c.Namespace, c.Key)
	k := &IdempotencyKey{Job: id, UntilMS: t.Now + KeyTTLMS}
	if t.Since(meta.VersionQueueRules) {
		k.namespace = c.Namespace
	}
	if t.Since(meta.VersionRepeats) {
		k.Sum = workflow.WorkflowSum(name, c.Input)
	} else {
		k.Sum = submissionSum(graph, c.Input)
	}
	t.Set(record.KeyUserKey(h), k.Encode())
	t.SetTimer(k.UntilMS, record.DutyUserKey, record.TaskRef{Job: record.JobID(h)})
}

// JobOfKey finds the job that was submitted with an idempotency key.
func JobOfKey(t *txn.Tx, namespace, key string) (id record.JobID, ok bool) {
	k := readKey(t, KeyHash(namespace, key))
	if k == nil || jobIDReused(t, k) {
		return id, false
	}
	return k.Job, true
}

// FireKeyExpiry ends a key's 24 h.
func FireKeyExpiry(t *txn.Tx, h record.KeyHash) {
	k := readKey(t, h)
	j := t.Job(k.Job)
	if j == nil || j.State.Ended() || KeyHash(j.Namespace, j.Key) != h {
		t.Del(record.KeyUserKey(h))
		return
	}
	k.UntilMS = 0
	t.Set(record.KeyUserKey(h), k.Encode())
}

// FreeExpiredKey frees the key of a job that ran for longer than the key's 24 h.
func FreeExpiredKey(t *txn.Tx, j *job.Job) {
	if j.Key == "" {
		return
	}
	h := KeyHash(j.Namespace, j.Key)
	if k := readKey(t, h); k != nil && k.Job == j.ID && k.UntilMS == 0 {
		t.Del(record.KeyUserKey(h))
	}
}

// StoreOutcomeInKey stores a job's outcome in its idempotency key, which may outlive the job. It is
// called when an ended job is purged or retried. A first run that succeeded costs no write.
func StoreOutcomeInKey(t *txn.Tx, j *job.Job) {
	if j.Key == "" || j.State == record.JobSuccess && j.Round == 0 || !t.Since(meta.VersionQueueRules) {
		return
	}
	h := KeyHash(j.Namespace, j.Key)
	if k := readKey(t, h); k != nil && k.Job == j.ID {
		k.namespace, k.ended = j.Namespace, j.State
		t.Set(record.KeyUserKey(h), k.Encode())
	}
}

// OutcomeOfKey returns how the purged job of an idempotency key ended.
func OutcomeOfKey(t *txn.Tx, namespace, key string) record.JobState {
	if k := readKey(t, KeyHash(namespace, key)); k != nil {
		return cmp.Or(k.ended, record.JobSuccess)
	}
	return record.JobSuccess
}

// DropKeyOf removes a job's idempotency key. Keys from before VersionQueueRules can be traced
// to their namespace only through their job.
func DropKeyOf(t *txn.Tx, j *job.Job) {
	h := KeyHash(j.Namespace, j.Key)
	if k := readKey(t, h); k != nil && k.Job == j.ID {
		dropKey(t, h, k)
	}
}

// DropKeyIn removes the stored idempotency key with hash h if it belongs to the namespace.
func DropKeyIn(t *txn.Tx, namespace string, h record.KeyHash, stored []byte) {
	if k := DecodeKey(stored); k.namespace == namespace {
		dropKey(t, h, k)
	}
}

func dropKey(t *txn.Tx, h record.KeyHash, k *IdempotencyKey) {
	if k.UntilMS != 0 {
		t.ClearTimer(k.UntilMS, record.DutyUserKey, record.TaskRef{Job: record.JobID(h)})
	}
	t.Del(record.KeyUserKey(h))
}
