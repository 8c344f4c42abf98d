package txn

import (
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// Feature packages use these methods instead of the fields of Env, which kernel.Machine embeds.
// TestFeatures_DoNotUseMachineFields enforces that.

// Counters returns the cluster's counters for reading and incrementing.
func (t *Tx) Counters() *meta.Counters { return &t.Env.State.Counters }

// Clock returns the machine's record, for converting between elapsed time and wall time.
func (t *Tx) Clock() *meta.State { return &t.Env.State }

// LastSeq returns the latest result of NextSeq.
func (t *Tx) LastSeq() uint64 { return t.Env.State.NextSeq }

// CountSteps adds decoded steps to the entry's Work.
func (t *Tx) CountSteps(n int) { t.Env.EntryWork.Steps += n }

// CachedJob returns a job if it is in memory, without marking it as used, or else nil.
func (t *Tx) CachedJob(id record.JobID) *job.Job { return t.Env.Jobs[id] }

// EnsureQueue returns a queue, which it creates if necessary.
func (t *Tx) EnsureQueue(namespace, name string) *dispatch.Queue {
	return t.Env.Names.EnsureQueue(namespace, name)
}

// TouchQueue marks a queue's record as changed.
func (t *Tx) TouchQueue(q *dispatch.Queue) { t.Env.Names.TouchQueue(q) }

// SetClusterQuota stores the limits on ClusterUsage.
func (t *Tx) SetClusterQuota(b dispatch.Quota) {
	t.Env.Names.ClusterSettings = &dispatch.QueueSettings{Budget: b}
	t.Set(record.KeyControl(0), t.Env.Names.ClusterSettings.Encode())
}

// AllLimits returns the limits by ascending ID. AddLimit and RemoveLimit change the slice.
func (t *Tx) AllLimits() []*dispatch.Limit { return t.Env.Limits }

// DropExpiry cancels the expiry of a limiter whose limit is removed.
func (t *Tx) DropExpiry(s *dispatch.Limiter) { t.Env.DropExpiry(s) }

// Control returns a queue's settings for modification, and creates them if necessary. The caller
// then calls SaveControl.
func (t *Tx) Control(q *dispatch.Queue) *dispatch.QueueSettings { return t.Env.Names.EnsureSettings(q) }

// SaveControl writes a queue's settings.
func (t *Tx) SaveControl(q *dispatch.Queue) { t.Set(record.KeyControl(q.ID), q.Control.Encode()) }

// CountHeld counts the existing leases in a new concurrency limit. Lease ranges are split first.
func (t *Tx) CountHeld(l *dispatch.Limit) {
	t.SplitRanges(func(*LeaseRange) bool { return true })
	t.Env.CountHeld(l)
}

// LimitChanged makes the dispatcher reconsider the queues that a limit applies to.
func (t *Tx) LimitChanged(l *dispatch.Limit) { t.Env.LimitChanged(l) }

// BringForward applies a raised rate limit at once to the tasks that are already waiting for it.
func (t *Tx) BringForward(s *dispatch.Limiter) { t.Env.ApplyRaisedRate(s) }
