package txn

import (
	"log/slog"

	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
)

// These methods are to Env what those of access.go are to Tx. kernel.Machine has them too.

// AllQueues returns the queues by ID. The element at 0 is nil.
func (m *Env) AllQueues() []*dispatch.Queue { return m.Names.Queues }

// QueueByID returns an existing queue.
func (m *Env) QueueByID(id uint32) *dispatch.Queue { return m.Names.Queues[id] }

// FindQueue returns a queue, or nil if there is none.
func (m *Env) FindQueue(namespace, name string) *dispatch.Queue {
	return m.Names.Queues[m.Names.QueueIDs[[2]string{namespace, name}]]
}

// UseQueue brings back a queue if it was deleted.
func (m *Env) UseQueue(q *dispatch.Queue) { m.Names.UseQueue(q) }

// FindKind returns a task kind, or nil if there is none.
func (m *Env) FindKind(namespace, name string) *dispatch.Kind {
	return m.Names.Kinds[m.Names.KindIDs[[2]string{namespace, name}]]
}

// FindSpace returns the total usage of a namespace's queues, or nil if it never had a queue.
func (m *Env) FindSpace(namespace string) *dispatch.NamespaceUsage {
	return m.Names.FindNamespace(namespace)
}

// ClusterUsage returns the number of unfinished jobs and the bytes of all jobs.
func (m *Env) ClusterUsage() *dispatch.Usage { return &m.Names.Total }

// ClusterQuota returns the limits on ClusterUsage, or nil.
func (m *Env) ClusterQuota() *dispatch.QueueSettings { return m.Names.ClusterSettings }

// ControlledQueues returns the number of queues that have settings, such as a quota or a retention
// limit.
func (m *Env) ControlledQueues() int { return m.Names.QueuesWithSettings() }

// Stored returns a reader of the committed state, for a feature that is being loaded or checked.
func (m *Env) Stored() job.Committed { return m.Disk }

// StoredCounters returns the cluster's counters, for a feature that is being checked.
func (m *Env) StoredCounters() meta.Counters { return m.State.Counters }

// StoredNowMS returns the time of the last applied entry.
func (m *Env) StoredNowMS() int64 { return m.State.NowMS }

// MemoryOwner is an Env, or the machine that embeds one.
type MemoryOwner interface {
	FeatureMemory(slot int) any
}

// FeatureMemory returns what a feature keeps in memory under one of the Memory constants.
func (m *Env) FeatureMemory(slot int) any { return m.Memory[slot] }

// SetFeatureMemory sets what FeatureMemory returns. A feature calls it while it is being loaded.
func (m *Env) SetFeatureMemory(slot int, memory any) { m.Memory[slot] = memory }

// CacheSize returns the size of a cache under the memory limit, given its full size.
func (m *Env) CacheSize(full int) int { return m.Opts.Scaled(full) }

// Logger returns the node's logger.
func (m *Env) Logger() *slog.Logger { return m.Opts.Logger }

// HeldUntil returns until when a restore keeps retention from deleting what ended at the given time,
// or 0.
func (t *Tx) HeldUntil(endedMS int64) int64 { return t.Env.State.HeldUntil(endedMS) }
