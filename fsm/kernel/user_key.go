package kernel

import (
	"crypto/sha256"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/record"
)

// The user's idempotency key makes a submission that is repeated, by another process or under another
// id, the same job: for 24 h from the submission, and for as long as the job runs. After that the key is
// as good as new.
//
// The naive way, the key's life being the job's, breaks both ways: a job that is purged after a minute
// forgets its key in that minute, and one that is kept for a year blocks it for a year. So the key has a
// record and a timer of its own, and a sum of what was submitted, for the job may be gone before it.

// UserKeyMS is how long an idempotency key is remembered, from its submission on: 24 h.
const UserKeyMS = 24 * 3_600_000

// userKey is the record of an idempotency key.
//
// Invariant: until is not 0 while the key has its timer; when that has fired, the record stays only
// while the job runs.
type userKey struct {
	job   record.JobID
	sum   [16]byte // workflowSum, or submissionSum before VersionRepeats
	until int64    // unix ms

	// From VersionQueueRules on:
	namespace string
	ended     record.JobState // how the job ended, once it is purged; 0 stands for success
}

func (k *userKey) encode() []byte {
	e := record.NewEncoder(48)
	e.Raw(k.job[:])
	e.Raw(k.sum[:])
	e.Int(k.until)
	if k.namespace != "" {
		e.Str(k.namespace)
		e.Byte(byte(k.ended))
	}
	return e
}

func decodeUserKey(b []byte) *userKey {
	d := record.NewDecoder("idempotency key", b)
	k := new(userKey)
	copy(k.job[:], d.Raw(16))
	copy(k.sum[:], d.Raw(16))
	k.until = d.Int()
	if len(d.B) > 0 {
		k.namespace, k.ended = d.Str(), record.JobState(d.Byte())
	}
	d.End()
	return k
}

func userKeyHash(namespace, key string) record.KeyHash { return record.KeyHashOf(namespace, key) }

// submissionSum tells two submissions apart that use the same key.
func submissionSum(graph record.GraphHash, input *fsmpb.Value) [16]byte {
	e := record.NewEncoder(64 + len(input.GetInline()))
	e.Raw(graph[:])
	return sumWithInput(e, input)
}

func sumWithInput(e record.Encoder, input *fsmpb.Value) (sum [16]byte) {
	if b := input.GetBlob(); b != nil {
		e.Byte(1)
		e.Uint(b.Size)
		e.Bytes(b.Sha256)
	} else {
		e.Byte(0)
		e.Raw(input.GetInline())
	}
	whole := sha256.Sum256(e)
	copy(sum[:], whole[:])
	return sum
}

func (t *Tx) userKey(h record.KeyHash) *userKey {
	if b := t.Get(record.KeyUserKey(h)); b != nil {
		return decodeUserKey(b)
	}
	return nil
}

// submittedByKey answers a submission whose idempotency key is known.
func (t *Tx) submittedByKey(graph record.GraphHash, c *fsmpb.SubmitJob) (Answer, bool) {
	if c.Key == "" {
		return Answer{}, false
	}
	k := t.userKey(userKeyHash(c.Namespace, c.Key))
	if k == nil {
		return Answer{}, false
	}
	if t.Since(VersionRepeats) {
		if !t.repeatsKey(k, graph, c) {
			return No(CodeConflict, "the idempotency key %q was used within 24 hours for job %s, with another workflow or input; use a new key only if this is different work", c.Key, k.job), true
		}
	} else if k.sum != submissionSum(graph, c.Input) {
		return No(CodeConflict, "the idempotency key %q was used within 24 hours for job %s, with another graph or input: choose a new one", c.Key, k.job), true
	}
	if t.lostItsJob(k) {
		return No(CodeConflict, "the idempotency key %q was used within 24 hours for job %s, which was purged; another job has its ID now", c.Key, k.job), true
	}
	return t.Existing(k.job), true
}

// lostItsJob reports whether the ID in a key now belongs to a job that was created after the key.
func (t *Tx) lostItsJob(k *userKey) bool {
	if k.until == 0 || !t.Since(VersionReusedIDs) { // without a timer the key lasts as long as its job
		return false
	}
	j := t.Job(k.job)
	return j != nil && j.CreatedMS > k.until-UserKeyMS
}

// Existing answers a submission with a job that was there before. The job may have been purged since.
func (t *Tx) Existing(id record.JobID) Answer {
	a := Answer{Job: id, Existing: true}
	if j := t.Job(id); j != nil {
		a.State = j.State
	}
	return a
}

// RememberKey ties a submission's idempotency key to the job that answered it. Precondition: the key is
// free.
func (t *Tx) RememberKey(c *fsmpb.SubmitJob, graph record.GraphHash, id record.JobID) {
	if c.Key != "" {
		t.rememberKey(c, graph, t.workflowOf(graph, c), id)
	}
}

func (t *Tx) rememberKey(c *fsmpb.SubmitJob, graph record.GraphHash, workflow string, id record.JobID) {
	if c.Key == "" {
		return
	}
	h := userKeyHash(c.Namespace, c.Key)
	k := &userKey{job: id, until: t.Now + UserKeyMS}
	if t.Since(VersionQueueRules) {
		k.namespace = c.Namespace
	}
	if t.Since(VersionRepeats) {
		k.sum = workflowSum(workflow, c.Input)
	} else {
		k.sum = submissionSum(graph, c.Input)
	}
	t.Set(record.KeyUserKey(h), k.encode())
	t.SetTimer(k.until, record.DutyUserKey, record.TaskRef{Job: record.JobID(h)})
}

// JobOfKey finds the job that was submitted with an idempotency key.
func (t *Tx) JobOfKey(namespace, key string) (id record.JobID, ok bool) {
	k := t.userKey(userKeyHash(namespace, key))
	if k == nil || t.lostItsJob(k) {
		return id, false
	}
	return k.job, true
}

// JobOfKey returns the job that was last submitted with an idempotency key. It may be purged.
func (v *View) JobOfKey(namespace, key string) (id record.JobID, ok bool) {
	if b := v.Disk.Get(record.KeyUserKey(userKeyHash(namespace, key))); b != nil {
		return decodeUserKey(b).job, true
	}
	return id, false
}

// FireUserKey ends a key's 24 h.
func (t *Tx) FireUserKey(h record.KeyHash) {
	k := t.userKey(h)
	j := t.Job(k.job)
	if j == nil || j.State.Ended() || userKeyHash(j.Namespace, j.Key) != h {
		t.Del(record.KeyUserKey(h))
		return
	}
	k.until = 0
	t.Set(record.KeyUserKey(h), k.encode())
}

// UserKeyEnded frees the key of a job that ran for longer than the key's 24 h.
func (t *Tx) UserKeyEnded(j *Job) {
	if j.Key == "" {
		return
	}
	h := userKeyHash(j.Namespace, j.Key)
	if k := t.userKey(h); k != nil && k.job == j.ID && k.until == 0 {
		t.Del(record.KeyUserKey(h))
	}
}

// userKeys holds idempotency keys against their jobs.
func (c *Checker) userKeys() {
	c.M.Disk.Scan([]byte{record.TagUserKey}, []byte{record.TagUserKey + 1}, func(key, b []byte) bool {
		k := decodeUserKey(b)
		if k.until != 0 {
			c.Timers[string(record.KeyTimer(k.until, record.DutyUserKey, record.TaskRef{Job: record.JobID(key[1:])}))] = true
		} else if _, s, err := c.M.Disk.JobHead(k.job); err != nil || s.Ended() {
			c.Bad("idempotency key %x is over and its job %s does not run", key[1:], k.job)
		}
		return true
	})
}
