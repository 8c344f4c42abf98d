package kernel

import (
	"log/slog"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/record"
)

// Features use these methods instead of the fields of Machine, which stay exported only because
// they were released. TestFeatures_DoNotUseMachineFields checks that.

// Counters returns the cluster's counters for reading and incrementing.
func (t *Tx) Counters() *Counters { return &t.M.State.Counters }

// Clock returns the machine's record, for converting between elapsed time and wall time.
func (t *Tx) Clock() *State { return &t.M.State }

// LastSeq returns the latest result of NextSeq.
func (t *Tx) LastSeq() uint64 { return t.M.State.NextSeq }

// CountSteps adds decoded steps to the entry's Work.
func (t *Tx) CountSteps(n int) { t.M.Did.Steps += n }

// CachedJob returns a job if it is in memory, without marking it as used, or else nil.
func (t *Tx) CachedJob(id record.JobID) *Job { return t.M.Jobs[id] }

// AllQueues returns the queues by ID. The element at 0 is nil.
func (m *Machine) AllQueues() []*Queue { return m.Names.Queues }

// QueueByID returns an existing queue.
func (m *Machine) QueueByID(id uint32) *Queue { return m.Names.Queues[id] }

// FindQueue returns a queue, or nil if there is none.
func (m *Machine) FindQueue(namespace, name string) *Queue {
	return m.Names.Queues[m.Names.QueueIDs[[2]string{namespace, name}]]
}

// EnsureQueue returns a queue, which it creates if necessary.
func (t *Tx) EnsureQueue(namespace, name string) *Queue { return t.M.Names.Queue(namespace, name) }

// TouchQueue marks a queue's record as changed.
func (t *Tx) TouchQueue(q *Queue) { t.M.Names.TouchQueue(q) }

// FindSpace returns what the queues of a namespace have together, or nil if it never had a queue.
func (m *Machine) FindSpace(namespace string) *Space { return m.Names.Spaces[namespace] }

// ClusterUsage returns the number of unfinished jobs and the bytes of all jobs.
func (m *Machine) ClusterUsage() *Tally { return &m.Names.Total }

// ClusterQuota returns the limits on ClusterUsage, or nil.
func (m *Machine) ClusterQuota() *Control { return m.Names.Budget }

// SetClusterQuota stores the limits on ClusterUsage.
func (t *Tx) SetClusterQuota(b FsmBudget) {
	t.M.Names.Budget = &Control{Budget: b}
	t.Set(record.KeyControl(0), t.M.Names.Budget.Encode())
}

// ControlledQueues is the number of queues that have a Control.
func (m *Machine) ControlledQueues() int { return m.Names.Controlled }

// AllLimits returns the limits by ascending ID. AddLimit and RemoveLimit change the slice.
func (t *Tx) AllLimits() []*Limit { return t.M.Limits }

// DropExpiry cancels the expiry of a limiter whose limit is removed.
func (t *Tx) DropExpiry(s *Limiter) {
	t.M.Expiries.Delete(Expiry{At: s.Expires, Limit: s.l.ID, Name: s.Name})
}

// Stored reads the committed state while a feature loads or is checked.
func (m *Machine) Stored() disk { return m.Disk }

// StoredCounters returns the cluster's counters while a feature is checked.
func (m *Machine) StoredCounters() Counters { return m.State.Counters }

// FeatureMemory returns what a feature keeps in memory under one of the Memory constants.
func (m *Machine) FeatureMemory(slot int) any { return m.Memory[slot] }

// SetFeatureMemory is for a feature's Load.
func (m *Machine) SetFeatureMemory(slot int, memory any) { m.Memory[slot] = memory }

// CacheSize returns the size of a cache under the memory limit, given its full size.
func (m *Machine) CacheSize(full int) int { return m.Opts.Scaled(full) }

// Logger returns the node's logger.
func (m *Machine) Logger() *slog.Logger { return m.Opts.Logger }

// Leave ends a read that Enter has begun.
func (m *Machine) Leave() { m.Readers.Leave() }

// StoredGraph returns the graph with a hash, which must exist.
func (v *View) StoredGraph(h record.GraphHash) *dag.Graph { return v.M.Graphs.Get(v.Disk, h) }
