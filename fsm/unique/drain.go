package unique

import (
	"slices"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// A job that was canceled or timed out keeps running until its workers release their leases. If the
// key's mode lets the next job wait for it, the key stays held ("draining") until then, even if the
// job is purged. The key's timer polls for that, because a lease does not refer to the keys that
// depend on it.

// The polling interval is a quarter of the wait so far, within these limits.
const (
	drainPollMinMS = 20
	drainPollMaxMS = 5000
)

// beginDraining keeps the key of an ended job if a worker is still running that job, and reports
// whether it did.
func (t Tx) beginDraining(j *kernel.Job, h record.KeyHash, k *uniqueKey) bool {
	u := j.Opts.Unique
	if !t.Since(kernel.VersionQueueRules) || !t.mayWait(u) || u.Mode == fsmpb.Unique_KEEP_LATEST && !k.started {
		return false
	}
	stopping := t.DrainingJobs(j.ID)
	if len(stopping) == 0 {
		return false
	}
	k.merged = stopping[:min(len(stopping), mergedMax)]
	t.dropKey(h, k) // also clears the timer of its period
	k.draining, k.namespace, k.since = true, j.Namespace, t.Now
	t.recheckDraining(h, k)
	return true
}

// stillDraining reports whether a worker still runs the ended holder of a key, or a child of it.
func (t Tx) stillDraining(k *uniqueKey) bool {
	return k.draining && (t.Draining(k.Holder) || slices.ContainsFunc(k.merged, t.Draining))
}

func (t Tx) recheckDraining(h record.KeyHash, k *uniqueKey) {
	k.until = t.Now + min(max((t.Now-k.since)/4, drainPollMinMS), drainPollMaxMS)
	t.SetTimer(k.until, record.DutyUnique, record.TaskRef{Job: record.JobID(h)})
	t.setKey(h, k)
}

// claimant returns the job that holds the key, or that gets it as soon as the ended holder has
// stopped.
func (k *uniqueKey) claimant() record.JobID {
	if k.draining && !k.Next.IsZero() {
		return k.Next
	}
	return k.Holder
}

// HeldByOlder reports whether j is a keep-latest job whose key an older job holds. A redrive waits
// for that job, so that the newest input runs last.
func (t Tx) HeldByOlder(j *kernel.Job) bool {
	if j.Opts.Unique.GetMode() != fsmpb.Unique_KEEP_LATEST {
		return false
	}
	k := t.key(t.hashOf(j))
	if k == nil || k.Holder == j.ID || !k.Next.IsZero() {
		return false
	}
	holder := t.Job(k.Holder)
	return holder == nil || holder.CreatedMS < j.CreatedMS || holder.CreatedMS == j.CreatedMS && holder.Round > 0
}
