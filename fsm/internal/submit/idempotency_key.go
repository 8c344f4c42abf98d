package submit

import (
	"cmp"
	"strings"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// An idempotency key makes a repeated submission return the original job, even if it comes from
// another process or has another job ID. The key is reserved for 24 hours from the submission, or
// until the job ends if that is later.
//
// The key cannot simply live as long as its job's record: a job that is purged after a minute would
// forget its key too early, and one that is retained for a year would block it for a year. So the
// key has its own record and timer. The record includes a hash of the submission, because the job
// may be purged first.

// KeyTTLMS is how long an idempotency key is reserved after its submission: 24 hours.
const KeyTTLMS = 24 * 3_600_000

// messageKeyTTLMS replaces it for a job that a function starts. The function may fail before it has
// recorded that, and be retried at the end of its week in the dead-letter queue.
const messageKeyTTLMS = 7 * KeyTTLMS

// IdempotencyKey is the stored record of an idempotency key.
//
// Invariant: UntilMS is nonzero exactly while the key has a timer. After the timer has fired, the
// record exists only while the job is unfinished.
type IdempotencyKey struct {
	Job     record.JobID
	Sum     [16]byte // workflow.WorkflowSum, or submissionSum before VersionRepeats; zero after RetakeKey
	UntilMS int64    // when the timer fires, unix ms

	// From VersionQueueRules on:
	namespace string
	ended     record.JobState // see StoreOutcomeInKey; 0 stands for success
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
	if len(d.Rest) > 0 {
		k.namespace, k.ended = d.Str(), record.JobState(d.Byte())
	}
	d.End()
	return k
}

// KeyHash returns the hash under which an idempotency key is stored.
func KeyHash(namespace, key string) record.KeyHash { return record.KeyHashOf(namespace, key) }

// submissionSum returns a hash of a submission's graph and input. Keys store it below
// VersionRepeats.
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
	// A key without a timer is deleted when its job ends, so its job cannot have been purged.
	if k.UntilMS == 0 || !t.Since(meta.VersionReusedIDs) {
		return false
	}
	j := t.Job(k.Job)
	return j != nil && j.CreatedMS > k.UntilMS-KeyTTLMS
}

// RememberKey stores a submission's idempotency key, if it has one, when the submission was
// deduplicated against an existing job. The key then refers to that job, whose ID is id.
// Precondition: the key is not in use.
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
	if strings.HasPrefix(c.Key, job.MessageKeyPrefix) && t.Since(meta.VersionMessages) {
		k.UntilMS = t.Now + messageKeyTTLMS
	}
	if t.Since(meta.VersionQueueRules) {
		k.namespace = c.Namespace
	}
	if t.Since(meta.VersionRepeats) {
		k.Sum = workflow.WorkflowSum(name, c.Input)
	} else {
		k.Sum = submissionSum(graph, c.Input)
	}
	t.Set(record.KeyUserKey(h), k.Encode())
	t.SetTimer(k.UntilMS, record.TimerIdempotencyKey, record.TaskRef{Job: record.JobID(h)})
}

// JobOfKey finds the job that was submitted with an idempotency key.
func JobOfKey(t *txn.Tx, namespace, key string) (id record.JobID, ok bool) {
	k := readKey(t, KeyHash(namespace, key))
	if k == nil || jobIDReused(t, k) {
		return id, false
	}
	return k.Job, true
}

// FireKeyExpiry deletes an idempotency key after KeyTTLMS. If the job that was submitted with it is
// still unfinished, the key stays until FreeExpiredKey.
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

// FreeExpiredKey is called when a job ends. It deletes the job's idempotency key if the key's timer
// has already fired.
func FreeExpiredKey(t *txn.Tx, j *job.Job) {
	if j.Key == "" {
		return
	}
	h := KeyHash(j.Namespace, j.Key)
	if k := readKey(t, h); k != nil && k.Job == j.ID && k.UntilMS == 0 {
		t.Del(record.KeyUserKey(h))
	}
}

// RetakeKey gives a job that is retried its expired idempotency key again, until it ends. Otherwise
// a repeated submission would do the same work beside it. The sum of the first submission has
// expired with the key, so repeatsKey compares with the job instead.
func RetakeKey(t *txn.Tx, j *job.Job) {
	if j.Key == "" || !t.Since(meta.VersionKeepUnsettled) {
		return
	}
	t.Spend(txn.KeyCost)
	if h := KeyHash(j.Namespace, j.Key); readKey(t, h) == nil {
		k := &IdempotencyKey{Job: j.ID, namespace: j.Namespace}
		t.Set(record.KeyUserKey(h), k.Encode())
	}
}

// KeyTakenBy returns the other job that has the idempotency key of j now, if there is one.
func KeyTakenBy(r job.Reader, j *job.Job) (other record.JobID, taken bool) {
	if j.Key == "" {
		return other, false
	}
	b := r.Get(record.KeyUserKey(KeyHash(j.Namespace, j.Key)))
	if b == nil {
		return other, false
	}
	other = DecodeKey(b).Job
	return other, other != j.ID
}

// StoreOutcomeInKey stores a job's outcome in its idempotency key, which may outlive the job. It is
// called when an ended job is purged or retried. A first run that succeeded costs no write.
func StoreOutcomeInKey(t *txn.Tx, j *job.Job) {
	succeededAtOnce := j.State == record.JobSuccess && j.Round == 0
	if j.Key == "" || succeededAtOnce || !t.Since(meta.VersionQueueRules) {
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
		t.ClearTimer(k.UntilMS, record.TimerIdempotencyKey, record.TaskRef{Job: record.JobID(h)})
	}
	t.Del(record.KeyUserKey(h))
}
