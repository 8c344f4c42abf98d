// Package unique deduplicates submissions that share a unique key. It implements
// the four modes of fsmpb.Unique: unique, throttle, debounce and keep-latest.
//
// Each key in use has one record (uniqueKey), which names the job that holds it and at most one job
// that is to replace it. Any number of jobs may queue behind those (queue.go). Admit decides what
// happens to a new submission, and lifecycle.go acquires and releases keys as jobs start and end.
//
// A key's record changes atomically with its job, in the same log entry, so a lock can be neither
// orphaned nor lost. A lock with a TTL in a separate store fails both ways: a crashed worker leaves
// it behind and new work is silently dropped, or it expires before the work is done
// (docs/internals/rationale.md, sections 12 and 23). The price is one small record for each job
// with a key.
package unique

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// Checker adds the invariants of unique keys to the kernel's consistency check.
type Checker struct{ *kernel.Checker }

// For returns c as this package's Checker.
func For(c *kernel.Checker) Checker { return Checker{c} }

// mergedMax limits how many merged submissions a debounce key remembers, to recognize their
// repetitions.
const mergedMax = 32

// uniqueKey is the record of a key in use.
//
// Invariant: Holder is active (job.Job.Active), unless the key is draining or is a throttle
// window, which may outlive its job. The field until is nonzero exactly while the key has a timer.
type uniqueKey struct {
	Holder  record.JobID
	Next    record.JobID   // waits for the holder to release the key; see mayWait
	started bool           // KEEP_LATEST: the holder has started; DEBOUNCE: it waits for an older job
	until   int64          // when the key's timer fires, in elapsed time
	since   int64          // DEBOUNCE: time of the first submission; while draining: when that began
	merged  []record.JobID // DEBOUNCE: the merged submissions; while draining: the jobs that still run

	// Stored from VersionQueueRules on.
	namespace string // set if the record can outlive its job
	draining  bool   // the holder has ended, but a worker still runs it; see beginDraining

	queue keyQueue // the jobs with the policy WAIT that come after Next; from VersionKeyOrder on

	// cancellation is the bulk operation or batch that has ended this holder or an earlier one, and
	// may cancel jobs that wait; see manage.MarkCancellation. From VersionCancelKeys on.
	cancellation record.JobID
}

func (k *uniqueKey) awaited() bool { return !k.Next.IsZero() || k.queue.count > 0 }

func (k *uniqueKey) encode() []byte {
	e := record.NewEncoder(48 + 16*len(k.merged))
	e.Raw(k.Holder[:])
	e.Raw(k.Next[:])
	e.Bool(k.started)
	e.Int(k.until)
	e.Int(k.since)
	e.Uint(uint64(len(k.merged)))
	for _, id := range k.merged {
		e.Raw(id[:])
	}
	if k.namespace != "" || k.queue.count > 0 || !k.cancellation.IsZero() {
		e.Str(k.namespace)
		e.Bool(k.draining)
	}
	if k.queue.count > 0 || !k.cancellation.IsZero() {
		e.Uint(k.queue.first)
		e.Uint(k.queue.last)
		e.Uint(k.queue.count)
	}
	if !k.cancellation.IsZero() {
		e.Raw(k.cancellation[:])
	}
	return e
}

// DecodeUniqueKey decodes the record of a key.
func DecodeUniqueKey(b []byte) *uniqueKey {
	d := record.NewDecoder("unique key", b)
	k := new(uniqueKey)
	copy(k.Holder[:], d.Raw(16))
	copy(k.Next[:], d.Raw(16))
	k.started = d.Bool()
	k.until = d.Int()
	k.since = d.Int()
	n := d.Uint()
	if n > mergedMax {
		d.Bad = true
		n = 0
	}
	for range n {
		var id record.JobID
		copy(id[:], d.Raw(16))
		k.merged = append(k.merged, id)
	}
	if len(d.Rest) > 0 {
		k.namespace, k.draining = d.Str(), d.Bool()
	}
	if len(d.Rest) > 0 {
		k.queue = keyQueue{first: d.Uint(), last: d.Uint(), count: d.Uint()}
	}
	if len(d.Rest) > 0 {
		copy(k.cancellation[:], d.Raw(16))
	}
	d.End()
	return k
}

// UniqueHash returns the hash that identifies a key. It includes the namespace, the workflow and
// the mode, so equal keys of different workflows conflict only in a shared scope.
func UniqueHash(namespace, workflow string, u *fsmpb.Unique) record.KeyHash {
	return job.UniqueHash(namespace, workflow, u)
}

// reader reads from a transaction or from a view.
type reader interface{ Get(key []byte) []byte }

// findKey returns the hash and the record of a submission's key. The record is nil if the key is
// free.
//
// Before version 2, a key that is derived from the input was computed from the input's bytes rather
// than its decoded value. Such a key is looked up first, because two jobs from that time may hold
// different keys for equal values. New jobs never acquire one: they are deduplicated against its
// holder or replace it.
func findKey(r reader, namespace, workflow string, u *fsmpb.Unique) (record.KeyHash, *uniqueKey) {
	hasOldForm := u.ByValue != "" && u.ByValue != u.Key
	isPlain := !queues(u) && u.SharedScope == ""
	if hasOldForm && isPlain && (u.Mode == fsmpb.Unique_UNIQUE || u.Mode == fsmpb.Unique_THROTTLE) {
		old := UniqueHash(namespace, workflow, &fsmpb.Unique{Mode: u.Mode, Derived: u.Derived, Key: u.Key})
		if k := readKey(r, old); k != nil {
			return old, k
		}
	}
	h := UniqueHash(namespace, workflow, u)
	return h, readKey(r, h)
}

// HolderOf returns the job that holds a unique key of a workflow, in any mode.
func HolderOf(t *txn.Tx, namespace, workflow, key string) (id record.JobID, ok bool) {
	for mode := fsmpb.Unique_UNIQUE; mode <= fsmpb.Unique_KEEP_LATEST; mode++ {
		h := UniqueHash(namespace, workflow, &fsmpb.Unique{Mode: mode, Key: key})
		if k := readKey(t, h); k != nil && !holderIDReused(t, h, k) {
			return k.Holder, true
		}
	}
	return id, false
}

// hashOf returns the hash of the key that a job was submitted with.
func hashOf(j *job.Job) record.KeyHash {
	return UniqueHash(j.Namespace, j.Plan.Graph.Name, j.Opts.Unique)
}

// heldHash returns the hash of the key that a job holds while it runs.
func heldHash(j *job.Job) record.KeyHash {
	if j.Opts.Unique.Mode == fsmpb.Unique_DEBOUNCE {
		return runningHash(hashOf(j))
	}
	return hashOf(j)
}

func readKey(r reader, h record.KeyHash) *uniqueKey {
	if b := r.Get(KeyUnique(h)); b != nil {
		return DecodeUniqueKey(b)
	}
	return nil
}

func setKey(t *txn.Tx, h record.KeyHash, k *uniqueKey) { t.Set(KeyUnique(h), k.encode()) }

// dropKey deletes the record of a key and its timer.
func dropKey(t *txn.Tx, h record.KeyHash, k *uniqueKey) {
	if k.until != 0 {
		t.ClearTimer(k.until, record.TimerUniqueKey, record.TaskRef{Job: record.JobID(h)})
	}
	t.Del(KeyUnique(h))
}

// KeyUnique returns the storage key of the unique key with hash h.
func KeyUnique(h record.KeyHash) []byte { return append(record.NewKey(record.TagUnique), h[:]...) }

// holderIDReused reports whether the holder's ID now belongs to an unrelated job. That can happen
// only to a throttle key, whose window outlives a purged job.
func holderIDReused(t *txn.Tx, h record.KeyHash, k *uniqueKey) bool {
	if k.until == 0 || k.draining || !t.Since(meta.VersionReusedIDs) {
		return false
	}
	j := t.Job(k.Holder)
	if j == nil {
		return false
	}
	if j.Opts.Unique == nil {
		return true
	}
	own, _ := findKey(t, j.Namespace, j.Plan.Graph.Name, j.Opts.Unique)
	return own != h && hashOf(j) != h
}

// DropKeyOf ends the throttle window of a job whose namespace is being deleted.
func DropKeyOf(t *txn.Tx, j *job.Job) {
	h := hashOf(j)
	if k := readKey(t, h); k != nil && j.Opts.Unique.Mode == fsmpb.Unique_THROTTLE {
		dropKey(t, h, k)
	}
}

// DropKeyIn deletes the key with hash h, if it belongs to the namespace. The argument stored is its
// record. Precondition: the namespace has no jobs left.
func DropKeyIn(t *txn.Tx, namespace string, h record.KeyHash, stored []byte) {
	if k := DecodeUniqueKey(stored); k.namespace == namespace {
		dropKey(t, h, k)
	}
}
