package unique

import (
	"slices"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// JobCreated makes a new job the holder of its key, or the job that waits for it. Precondition:
// Admit has admitted the job.
func JobCreated(t *txn.Tx, j *job.Job) {
	u := j.Opts.Unique
	if queues(u) {
		acquireOrQueue(t, j)
		return
	}
	h := hashOf(j)
	k := readKey(t, h)
	if k != nil && mayWait(t, u) {
		k.Next = j.ID
		setKey(t, h, k)
		return
	}
	if k == nil {
		k = &uniqueKey{since: t.Now}
	}
	k.Holder = j.ID
	if u.Mode == fsmpb.Unique_THROTTLE && t.Since(meta.VersionQueueRules) {
		k.namespace = j.Namespace
	}
	switch u.Mode {
	case fsmpb.Unique_DEBOUNCE:
		j.NotBefore = max(debounceDue(t.Now, k.since, u), t.Now+1)
	default:
		k.since = 0
		startPeriod(t, h, k, u)
	}
	setKey(t, h, k)
}

// startPeriod sets the timer that releases a key, if the key has a period.
func startPeriod(t *txn.Tx, h record.KeyHash, k *uniqueKey, u *fsmpb.Unique) {
	if u.PeriodMs > 0 {
		k.until = t.Now + u.PeriodMs
		t.SetTimer(k.until, record.TimerUniqueKey, record.TaskRef{Job: record.JobID(h)})
	}
}

// JobDue is called when a job's start time has come. It reports whether the job must wait for
// another job of its key.
func JobDue(t *txn.Tx, j *job.Job) (held bool) {
	u := j.Opts.Unique
	if u == nil || (u.Mode != fsmpb.Unique_DEBOUNCE && !mayWait(t, u)) {
		_, held = placeOf(t, j)
		return held
	}
	h := hashOf(j)
	k := readKey(t, h)
	if k == nil {
		return false
	}
	if u.Mode == fsmpb.Unique_DEBOUNCE && k.Holder == j.ID {
		return startDebounced(t, j, h, k)
	}
	return k.Next == j.ID
}

// JobHeld reports whether a job is waiting for the holder of its key.
func JobHeld(t *txn.Tx, j *job.Job) bool {
	if u := j.Opts.Unique; u != nil && mayWait(t, u) {
		k := readKey(t, hashOf(j))
		return k != nil && k.Next == j.ID
	}
	_, held := placeOf(t, j)
	return held
}

// JobStarted is called when a task of a job with a key is leased, or a step with child jobs starts.
// The first call releases an UNTIL_START key, and protects a keep-latest job from being replaced.
func JobStarted(t *txn.Tx, j *job.Job) {
	if j.Begun {
		return
	}
	j.Begun = true
	u := j.Opts.Unique
	until := u.Mode == fsmpb.Unique_UNIQUE && u.Scope == fsmpb.Unique_UNTIL_START
	if !until && u.Mode != fsmpb.Unique_KEEP_LATEST {
		return
	}
	h := hashOf(j)
	k := readKey(t, h)
	switch {
	case k == nil || k.Holder != j.ID:
	case until:
		dropKey(t, h, k)
		if k.queue.count > 0 {
			passToQueue(t, h, k)
		}
	case !k.started:
		k.started = true
		setKey(t, h, k)
	}
}

// MayReopen rejects the retry of a job while another job holds its key.
func MayReopen(r reader, j *job.Job, workflow string) *refusal.Refusal {
	u := j.Opts.Unique
	if u.Mode == fsmpb.Unique_THROTTLE {
		return nil
	}
	h, k := findKey(r, j.Namespace, workflow, u)
	if u.Mode == fsmpb.Unique_DEBOUNCE {
		k = readKey(r, runningHash(h))
	}
	// An ended job that still holds the key is either draining or being compensated. In the second
	// case package compensation rejects its retry.
	if k != nil && (k.Holder != j.ID || (k.draining && k.awaited())) {
		if k.Holder == j.ID && k.Next.IsZero() {
			return refusal.New(refusal.CodeExists, "%d jobs are waiting for the unique key %q", k.queue.count, u.Key)
		}
		return refusal.New(refusal.CodeExists,
			"job %s has the unique key %q by now: let it end, or cancel it, before this one runs again",
			k.claimant(), u.Key)
	}
	return nil
}

// MayRunAgain rejects running the family of top again while another job holds its key or is next in
// line for it. whole says that top itself is to run, which with the policy WAIT can queue instead.
func MayRunAgain(r job.Reader, top *job.Job, whole bool) *refusal.Refusal {
	u := top.Opts.Unique
	if h := top.Opts.TopKey; len(h) == len(record.KeyHash{}) && (u == nil || record.KeyHash(h) != UniqueHash(top.Namespace, top.Plan.Graph.Name, u)) {
		if k := readKey(r, record.KeyHash(h)); k != nil {
			return refusal.New(refusal.CodeExists,
				"job %s holds the unique key of the purged job that job %s was part of: wait for it or cancel it, then retry", k.claimant(), top.ID)
		}
	}
	if u == nil || (whole && queues(u)) {
		return nil
	}
	if no := MayReopen(r, top, top.Plan.Graph.Name); no != nil || !top.HasRetriedMembers(r) {
		return no
	}
	if _, k := findKey(r, top.Namespace, top.Plan.Graph.Name, top.Opts.Unique); k != nil && !k.Next.IsZero() {
		return refusal.New(refusal.CodeExists,
			"job %s is next in line for the unique key %q: wait for it or cancel it, then retry", k.Next, top.Opts.Unique.Key)
	}
	return nil
}

// JobReopened reacquires the key for a job that is retried. Precondition: MayReopen has allowed the
// retry.
func JobReopened(t *txn.Tx, j *job.Job) {
	j.Begun = false
	if queues(j.Opts.Unique) {
		acquireOrQueue(t, j)
		return
	}
	reacquire(t, j, false)
}

// FamilyResumed reacquires the key of an ended job for a member of its family that is retried
// alone. The job has started by then, so a key with the scope UNTIL_START stays free.
func FamilyResumed(t *txn.Tx, top *job.Job) {
	if u := top.Opts.Unique; u.Mode != fsmpb.Unique_UNIQUE || u.Scope != fsmpb.Unique_UNTIL_START {
		reacquire(t, top, u.Mode == fsmpb.Unique_KEEP_LATEST)
	}
}

func reacquire(t *txn.Tx, j *job.Job, started bool) {
	u := j.Opts.Unique
	isDebounced := u.Mode == fsmpb.Unique_DEBOUNCE
	if u.Mode == fsmpb.Unique_THROTTLE || (isDebounced && !t.Since(meta.VersionDebounceOrder)) {
		return
	}
	h := heldHash(j)
	k := &uniqueKey{Holder: j.ID, started: started}
	if old := readKey(t, h); old != nil && (old.draining || j.HasRetriedMembers(t)) {
		dropKey(t, h, old)
		k.queue = old.queue
	}
	if !isDebounced {
		startPeriod(t, h, k, u)
	}
	setKey(t, h, k)
}

// mayWait reports whether the key's mode lets a job wait for the holder, as uniqueKey.Next.
func mayWait(t *txn.Tx, u *fsmpb.Unique) bool {
	replaces := u.Mode == fsmpb.Unique_UNIQUE && u.OnConflict == fsmpb.Unique_REPLACE
	return u.Mode == fsmpb.Unique_KEEP_LATEST || (replaces && t.Since(meta.VersionSettled))
}

// JobEnded releases the key of a job that has ended. If the job may need compensation, has retried
// members or holds a lock, it leaves that to JobSettled.
func JobEnded(t *txn.Tx, j *job.Job) {
	leaveQueue(t, j)
	u := j.Opts.Unique
	h := hashOf(j)
	switch k := readKey(t, h); {
	case k == nil || u.Mode == fsmpb.Unique_THROTTLE:
	case k.Next == j.ID:
		k.Next = record.JobID{}
		waiterLeft(t, h, k)
	case k.Holder != j.ID || k.draining: // the job has nothing to release
	case j.HasRetriedMembers(t) || locks(u, k): // JobSettled releases the key
	case j.State == record.JobSuccess || u.Mode == fsmpb.Unique_DEBOUNCE || !t.Since(meta.VersionSettled):
		release(t, h, k)
	}
}

// JobSettled releases the key of an ended job once its family is idle, if the job still holds
// it.
func JobSettled(t *txn.Tx, j *job.Job, canceling CancelCheck) {
	if !t.Since(meta.VersionSettled) || j.Opts.Unique.Mode == fsmpb.Unique_THROTTLE {
		return
	}
	h := heldHash(j)
	k := readKey(t, h)
	if k == nil || k.Holder != j.ID || k.draining {
		return
	}
	if !beginDraining(t, j, h, k, canceling) {
		release(t, h, k)
	}
	if j.Opts.Unique.Mode == fsmpb.Unique_DEBOUNCE {
		wakeDebounced(t, j)
	}
}

// release frees a key, or passes it to the job that waits for it.
func release(t *txn.Tx, h record.KeyHash, k *uniqueKey) {
	dropKey(t, h, k)
	if k.Next.IsZero() {
		if k.queue.count > 0 {
			passToQueue(t, h, k)
		}
		return
	}
	next := t.Job(k.Next)
	k = &uniqueKey{Holder: next.ID, queue: k.queue, cancellation: k.cancellation}
	startPeriod(t, h, k, next.Opts.Unique)
	setKey(t, h, k)
	workflow.SetRunTimeout(t, next) // the wait for the key does not count toward the job's timeout
	if workflow.MayStart(t, next) {
		workflow.Start(t, next)
	}
}

// PeriodOver releases a key whose period has ended. Its holder continues without it. A
// cancellation that may reach the next job postpones that.
func PeriodOver(t *txn.Tx, h record.KeyHash, canceling CancelCheck) {
	if k := readKey(t, h); k != nil {
		due := k.until
		k.until = 0 // the timer has just fired, so there is none to clear
		isInUse := func() bool { return stillDraining(t, k) || busyBelow(t, h, k, due) }
		if k.draining && (isInUse() || awaitsCancellation(t, h, k, canceling)) {
			recheckDraining(t, h, k)
			return
		}
		if !k.draining && awaitsCancellation(t, h, k, canceling) {
			extendPeriod(t, h, k)
			return
		}
		release(t, h, k)
	}
}

// A job that was canceled or timed out keeps running until its workers release their leases. If the
// key's mode lets the next job wait for it, the key stays held ("draining") until then, even if the
// job is purged. The key's timer polls for that, because a lease does not refer to the keys that
// depend on it.

// The polling interval is a quarter of the wait so far, within these limits.
const (
	drainPollMinMS = 20
	drainPollMaxMS = 5000
)

// beginDraining keeps the key of an ended job if a worker is still running that job or its
// cancellation continues, and reports whether it did.
func beginDraining(t *txn.Tx, j *job.Job, h record.KeyHash, k *uniqueKey, canceling CancelCheck) bool {
	u := j.Opts.Unique
	var stopping []record.JobID
	busy := false
	switch g := j.Plan.Graph; {
	case u.Mode == fsmpb.Unique_DEBOUNCE:
		stopping = manage.StoppingJobs(t, j.ID)
	case locks(u, k):
		stopping = stoppingBelow(t, j)
		cancels := j.State != record.JobSuccess || g.Races() || len(g.FunctionSteps()) > 0
		isCanceling := g.Parental() && cancels && cancelingItems(t, j.ID, t.Now+1)
		hasFamily := g.Parental() || j.Derived()
		busy = isCanceling || (hasFamily && compensations(t, h) > 0)
	// The next job must not overlap with the holder. Under KEEP_LATEST, only a started holder counts.
	case t.Since(meta.VersionQueueRules) && mayWait(t, u) && (u.Mode != fsmpb.Unique_KEEP_LATEST || k.started):
		stopping = manage.StoppingJobs(t, j.ID)
	}
	kept := keptForCancellation(t, j, h, k, canceling)
	if len(stopping) == 0 && !busy && !kept {
		return false
	}
	k.merged = stopping[:min(len(stopping), mergedMax)]
	dropKey(t, h, k) // also clears the timer of its period
	k.draining = true
	k.namespace = j.Namespace
	k.since = t.Now
	recheckDraining(t, h, k)
	return true
}

// stillDraining reports whether a worker still runs the ended holder of a key, or a child of it.
func stillDraining(t *txn.Tx, k *uniqueKey) bool {
	revoked := func(id record.JobID) bool { return workflow.HasRevokedAttempts(t, id) }
	return k.draining && (revoked(k.Holder) || slices.ContainsFunc(k.merged, revoked))
}

func recheckDraining(t *txn.Tx, h record.KeyHash, k *uniqueKey) {
	k.until = t.Now + min(max((t.Now-k.since)/4, drainPollMinMS), drainPollMaxMS)
	t.SetTimer(k.until, record.TimerUniqueKey, record.TaskRef{Job: record.JobID(h)})
	setKey(t, h, k)
}

// claimant returns the job that holds the key, or that gets it as soon as the ended holder has
// stopped.
func (k *uniqueKey) claimant() record.JobID {
	if k.draining && !k.Next.IsZero() {
		return k.Next
	}
	return k.Holder
}

// HeldByOlder reports whether an older job holds the key of a keep-latest or debounced job j. A
// redrive waits for that job, so that the newest input runs last.
func HeldByOlder(t *txn.Tx, j *job.Job) bool {
	if mode := j.Opts.Unique.GetMode(); mode != fsmpb.Unique_KEEP_LATEST && mode != fsmpb.Unique_DEBOUNCE {
		return false
	}
	k := readKey(t, heldHash(j))
	if k == nil || k.Holder == j.ID || !k.Next.IsZero() {
		return false
	}
	holder := t.Job(k.Holder)
	if holder == nil {
		return true
	}
	return holder.CreatedMS < j.CreatedMS || (holder.CreatedMS == j.CreatedMS && holder.Round > 0)
}
