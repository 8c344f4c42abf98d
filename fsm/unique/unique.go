package unique

import (
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// mergedMax limits how many merged submissions a debounce key remembers, to recognize their
// repetitions.
const mergedMax = 32

// uniqueKey is the record of a key in use.
//
// Invariant: Holder is unfinished or being compensated, unless the key is draining or is a throttle
// window, which may outlive its job. The field until is nonzero exactly while the key has a timer.
type uniqueKey struct {
	Holder  record.JobID
	Next    record.JobID   // waits for the holder to release the key; see mayWait
	started bool           // KEEP_LATEST: the holder has started
	until   int64          // when the key's timer fires, in elapsed time
	since   int64          // DEBOUNCE: time of the first submission; while draining: when that began
	merged  []record.JobID // DEBOUNCE: the merged submissions; while draining: the jobs that still run

	// Stored from VersionQueueRules on.
	namespace string // set if the record can outlive its job
	draining  bool   // the holder has ended, but a worker still runs it; see beginDraining
}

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
	if k.namespace != "" {
		e.Str(k.namespace)
		e.Bool(k.draining)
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
	if len(d.B) > 0 {
		k.namespace, k.draining = d.Str(), d.Bool()
	}
	d.End()
	return k
}

// UniqueHash returns the hash that identifies a key. It includes the namespace, the workflow and
// the mode, so equal keys of different workflows never conflict.
func UniqueHash(namespace, workflow string, u *fsmpb.Unique) record.KeyHash {
	kind, key := string([]byte{byte(u.Mode), 0}), u.Key
	if u.Derived {
		kind = string([]byte{byte(u.Mode), 1})
		if u.ByValue != "" {
			key = u.ByValue
		}
	}
	return record.KeyHashOf(namespace, workflow, kind, key)
}

// findKey returns the hash and the record of a submission's key. The record is nil if the key is
// free.
//
// Before version 2, a key that is derived from the input was computed from the input's bytes rather
// than its decoded value. Such a key is looked up first, because two jobs from that time may hold
// different keys for equal values. New jobs never acquire one: they are deduplicated against its
// holder or replace it.
func (t Tx) findKey(namespace, workflow string, u *fsmpb.Unique) (record.KeyHash, *uniqueKey) {
	return findKeyIn(t.Tx, namespace, workflow, u)
}

// reader reads from a transaction or from a view.
type reader interface{ Get(key []byte) []byte }

func findKeyIn(r reader, namespace, workflow string, u *fsmpb.Unique) (record.KeyHash, *uniqueKey) {
	if u.ByValue != "" && u.ByValue != u.Key && (u.Mode == fsmpb.Unique_UNIQUE || u.Mode == fsmpb.Unique_THROTTLE) {
		old := UniqueHash(namespace, workflow, &fsmpb.Unique{Mode: u.Mode, Derived: u.Derived, Key: u.Key})
		if k := readKey(r, old); k != nil {
			return old, k
		}
	}
	h := UniqueHash(namespace, workflow, u)
	return h, readKey(r, h)
}

// HolderOf returns the job that holds a unique key of a workflow, in any mode.
func (t Tx) HolderOf(namespace, workflow, key string) (id record.JobID, ok bool) {
	for mode := fsmpb.Unique_UNIQUE; mode <= fsmpb.Unique_KEEP_LATEST; mode++ {
		h := UniqueHash(namespace, workflow, &fsmpb.Unique{Mode: mode, Key: key})
		if k := t.key(h); k != nil && !t.holderIDReused(h, k) {
			return k.Holder, true
		}
	}
	return id, false
}

// hashOf returns the hash of the key that a job was submitted with.
func (t Tx) hashOf(j *kernel.Job) record.KeyHash {
	return UniqueHash(j.Namespace, j.Plan.Graph.Name, j.Opts.Unique)
}

func (t Tx) key(h record.KeyHash) *uniqueKey { return readKey(t.Tx, h) }

func readKey(r reader, h record.KeyHash) *uniqueKey {
	if b := r.Get(KeyUnique(h)); b != nil {
		return DecodeUniqueKey(b)
	}
	return nil
}

func (t Tx) setKey(h record.KeyHash, k *uniqueKey) { t.Set(KeyUnique(h), k.encode()) }

// dropKey deletes the record of a key and its timer.
func (t Tx) dropKey(h record.KeyHash, k *uniqueKey) {
	if k.until != 0 {
		t.ClearTimer(k.until, record.DutyUnique, record.TaskRef{Job: record.JobID(h)})
	}
	t.Del(KeyUnique(h))
}

// Check validates the unique-key options of a submission.
func Check(u *fsmpb.Unique, c *fsmpb.SubmitJob) *kernel.Refusal {
	needs := u.Mode == fsmpb.Unique_THROTTLE || u.Mode == fsmpb.Unique_DEBOUNCE
	switch {
	case !kernel.ValidName(u.Key) || u.ByValue != "" && !kernel.ValidName(u.ByValue):
		return kernel.Refuse(kernel.CodeInvalid, "a unique key has 1 to 255 bytes without control characters: use a hash of a longer one")
	case u.Mode < fsmpb.Unique_UNIQUE || u.Mode > fsmpb.Unique_KEEP_LATEST ||
		u.Scope < fsmpb.Unique_UNTIL_DONE || u.Scope > fsmpb.Unique_UNTIL_START ||
		u.OnConflict < fsmpb.Unique_EXISTING || u.OnConflict > fsmpb.Unique_REJECT:
		return kernel.Refuse(kernel.CodeInvalid, "mode, scope or conflict policy of the unique key are not known here")
	case u.PeriodMs < 0 || u.MaxMs < 0 || u.PeriodMs > dag.MaxDurationMS || u.MaxMs > dag.MaxDurationMS:
		return kernel.Refuse(kernel.CodeInvalid, "the periods of a unique key are from 0 to %d ms", int64(dag.MaxDurationMS))
	case needs && u.PeriodMs == 0:
		return kernel.Refuse(kernel.CodeInvalid, "throttle and debounce need a period above 0")
	case u.Mode == fsmpb.Unique_KEEP_LATEST && u.PeriodMs != 0, u.Mode != fsmpb.Unique_DEBOUNCE && u.MaxMs != 0:
		return kernel.Refuse(kernel.CodeInvalid, "keep-latest has no period, and a maximum goes with debounce alone")
	case u.Mode == fsmpb.Unique_THROTTLE && u.OnConflict == fsmpb.Unique_REPLACE:
		return kernel.Refuse(kernel.CodeInvalid, "a throttled submission cannot replace the job before it: use debounce for the last of several")
	case u.Mode == fsmpb.Unique_DEBOUNCE && c.NotBeforeMs != 0:
		return kernel.Refuse(kernel.CodeInvalid, "debounce decides when the job starts: leave the start time out")
	}
	return nil
}

// Admit applies the key's mode to a submission. If it returns true, the answer is final and no job
// is created. It must be the last admission check, because it may cancel the key's holder.
func (t Tx) Admit(id record.JobID, c *fsmpb.SubmitJob, u *fsmpb.Unique) (kernel.Answer, bool) {
	graph := t.M.GraphHash(c.Graph)
	g, err := t.Graph(graph, c.Graph)
	record.Must(err) // it was decoded before
	h, k := t.findKey(c.Namespace, g.Name, u)
	if holder, ok := t.mergedEarlier(h, u, id); ok {
		return t.Existing(holder), true
	}
	if k == nil {
		return kernel.Answer{}, false
	}
	switch u.Mode {
	case fsmpb.Unique_DEBOUNCE:
		return t.debounce(id, c, u, h, k)
	case fsmpb.Unique_KEEP_LATEST:
		if !k.started && !k.draining && !t.Job(k.Holder).State.Ended() {
			t.replace(k.Holder, id)
		} else if !k.Next.IsZero() {
			t.replace(k.Next, id)
		}
		return kernel.Answer{}, false
	}
	if t.holderIDReused(h, k) {
		return kernel.No(kernel.CodeExists, "the unique key %q is throttled by job %s, which was purged; another job has its ID now", u.Key, k.Holder), true
	}
	switch u.OnConflict {
	case fsmpb.Unique_REJECT:
		return kernel.No(kernel.CodeExists, t.StoredText(
			"job %s holds the unique key %q: wait for it to finish, or cancel it",
			"job %s has the unique key %q: wait for its end, or cancel it"), k.Holder, u.Key), true
	case fsmpb.Unique_REPLACE:
		if !k.Next.IsZero() {
			t.replace(k.Next, id)
		}
		if k.draining {
			return kernel.Answer{}, false
		}
		t.replace(k.Holder, id)
		if u.ByValue != "" { // the key by bytes and the key by value may have different holders
			if _, k := t.findKey(c.Namespace, g.Name, u); k != nil && !k.draining {
				t.replace(k.Holder, id)
			}
		}
		return kernel.Answer{}, false
	}
	return t.deduplicated(c, graph, k.Holder), true
}

// deduplicated answers a submission with the existing job id.
func (t Tx) deduplicated(c *fsmpb.SubmitJob, graph record.GraphHash, id record.JobID) kernel.Answer {
	t.Counters().Deduplicated++
	t.RememberKey(c, graph, id)
	return t.Existing(id)
}

// replace cancels a job in favor of a later one.
func (t Tx) replace(old, by record.JobID) {
	j := t.Job(old)
	if j.State.Ended() && t.Since(kernel.VersionSettled) { // it is being compensated
		return
	}
	t.Superseding(j, by)
	t.Counters().Replaced++
	j.Reason = "replaced by job " + by.String()
	t.CancelLive(j, "JOB_CANCELED")
	t.End(j, record.JobCanceled)
}

// debounce merges a submission into the waiting job: it replaces the job's input and restarts the
// delay. A submission that differs in more than its input replaces the job instead.
func (t Tx) debounce(id record.JobID, c *fsmpb.SubmitJob, u *fsmpb.Unique, h record.KeyHash, k *uniqueKey) (kernel.Answer, bool) {
	graph := t.M.GraphHash(c.Graph)
	if slices.Contains(k.merged, id) { // a repeated submission must not restore an old input
		return t.Existing(k.Holder), true
	}
	j := t.Job(k.Holder)
	if !t.sameSubmission(j, c) {
		t.rememberMerged(h, k, c.Namespace)
		t.replace(k.Holder, id)
		t.setKey(h, &uniqueKey{since: k.since}) // JobCreated completes this record in the same entry
		return kernel.Answer{}, false
	}
	input, r := t.CheckValue(c.Input, id)
	if r != nil {
		return kernel.Answer{Refusal: r}, true
	}
	t.ReplaceInput(j, input)
	if t.Since(kernel.VersionQueueRules) {
		t.DropTaskInputs(j) // overridden task inputs would hide the new input
	}
	if due := debounceDue(t.Now, k.since, u); due > t.Now && j.NotBefore != due {
		t.ClearTimer(j.NotBefore, record.DutyStart, record.TaskRef{Job: j.ID})
		t.UnwatchTime(j)
		t.Postpone(j, due)
		t.WatchTime(j)
		t.SetTimer(due, record.DutyStart, record.TaskRef{Job: j.ID})
	}
	if len(k.merged) == mergedMax {
		k.merged = k.merged[1:]
	}
	k.merged = append(k.merged, id)
	t.setKey(h, k)
	t.Saw(j)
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

// JobCreated makes a new job the holder of its key, or the job that waits for it. Precondition:
// Admit has admitted the job.
func (t Tx) JobCreated(j *kernel.Job) {
	u := j.Opts.Unique
	h := t.hashOf(j)
	k := t.key(h)
	if k != nil && t.mayWait(u) {
		k.Next = j.ID
		t.setKey(h, k)
		return
	}
	if k == nil {
		k = &uniqueKey{since: t.Now}
	}
	k.Holder = j.ID
	if u.Mode == fsmpb.Unique_THROTTLE && t.Since(kernel.VersionQueueRules) {
		k.namespace = j.Namespace
	}
	switch u.Mode {
	case fsmpb.Unique_DEBOUNCE:
		j.NotBefore = max(debounceDue(t.Now, k.since, u), t.Now+1)
	default:
		k.since = 0
		t.startPeriod(h, k, u)
	}
	t.setKey(h, k)
}

// startPeriod sets the timer that releases a key, if the key has a period.
func (t Tx) startPeriod(h record.KeyHash, k *uniqueKey, u *fsmpb.Unique) {
	if u.PeriodMs > 0 {
		k.until = t.Now + u.PeriodMs
		t.SetTimer(k.until, record.DutyUnique, record.TaskRef{Job: record.JobID(h)})
	}
}

// JobDue is called when a job's start time has come. It releases a debounce key, and reports
// whether the job must wait for the holder of its key.
func (t Tx) JobDue(j *kernel.Job) (held bool) {
	u := j.Opts.Unique
	if u == nil || u.Mode != fsmpb.Unique_DEBOUNCE && !t.mayWait(u) {
		return false
	}
	h := t.hashOf(j)
	k := t.key(h)
	if k == nil {
		return false
	}
	if u.Mode == fsmpb.Unique_DEBOUNCE && k.Holder == j.ID {
		t.rememberMerged(h, k, j.Namespace)
		t.dropKey(h, k)
	}
	return k.Next == j.ID
}

// JobHeld reports whether a job is waiting for the holder of its key.
func (t Tx) JobHeld(j *kernel.Job) bool {
	if u := j.Opts.Unique; u != nil && t.mayWait(u) {
		k := t.key(t.hashOf(j))
		return k != nil && k.Next == j.ID
	}
	return false
}

// JobStarted is called when a task of a job with a key is leased, or a step with child jobs starts.
// The first call releases an UNTIL_START key, and protects a keep-latest job from being replaced.
func (t Tx) JobStarted(j *kernel.Job) {
	if j.Begun {
		return
	}
	j.Begun = true
	u := j.Opts.Unique
	until := u.Mode == fsmpb.Unique_UNIQUE && u.Scope == fsmpb.Unique_UNTIL_START
	if !until && u.Mode != fsmpb.Unique_KEEP_LATEST {
		return
	}
	h := t.hashOf(j)
	k := t.key(h)
	switch {
	case k == nil || k.Holder != j.ID:
	case until:
		t.dropKey(h, k)
	case !k.started:
		k.started = true
		t.setKey(h, k)
	}
}

// MayReopen rejects the retry of a job while another job holds its key.
func MayReopen(r reader, j *kernel.Job, workflow string) *kernel.Refusal {
	u := j.Opts.Unique
	if u.Mode == fsmpb.Unique_THROTTLE || u.Mode == fsmpb.Unique_DEBOUNCE {
		return nil
	}
	// An ended job that still holds the key is being compensated, and package undo rejects its
	// retry.
	if _, k := findKeyIn(r, j.Namespace, workflow, u); k != nil && (k.Holder != j.ID || k.draining && !k.Next.IsZero()) {
		return kernel.Refuse(kernel.CodeExists, "job %s has the unique key %q by now: let it end, or cancel it, before this one runs again", k.claimant(), u.Key)
	}
	return nil
}

// JobReopened reacquires the key for a job that is retried. Precondition: MayReopen has allowed the
// retry.
func (t Tx) JobReopened(j *kernel.Job) {
	j.Begun = false
	u := j.Opts.Unique
	if u.Mode == fsmpb.Unique_THROTTLE || u.Mode == fsmpb.Unique_DEBOUNCE {
		return
	}
	h := t.hashOf(j)
	if old := t.key(h); old != nil && old.draining {
		t.dropKey(h, old)
	}
	k := &uniqueKey{Holder: j.ID}
	t.startPeriod(h, k, u)
	t.setKey(h, k)
}
