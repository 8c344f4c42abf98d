package txn

import (
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/record"
)

// Home is the queue that a job belongs to.
func (t *Tx) Home(j *job.Job) *dispatch.Queue { return t.M.Names.Queues[j.Plan.Steps[0].Queue] }

// TallyIn adds a job to its queue's tally, under the state that it has now.
func (t *Tx) TallyIn(j *job.Job) { t.M.Names.AddUsage(t.Home(j), j.State, 1, int64(j.Bytes)) }

// TallyOut takes it out again.
func (t *Tx) TallyOut(j *job.Job) { t.M.Names.AddUsage(t.Home(j), j.State, -1, -int64(j.Bytes)) }

// Charge counts the bytes of a value that a running job has stored.
func (t *Tx) Charge(j *job.Job, bytes uint64) {
	j.Bytes, j.Dirty = j.Bytes+bytes, true
	t.M.Names.AddUsage(t.Home(j), record.JobRunning, 0, int64(bytes))
}

// Resize changes the bytes of a job, in whatever state it is counted.
func (t *Tx) Resize(j *job.Job, delta int64) {
	j.Bytes, j.Dirty = j.Bytes+uint64(delta), true
	t.M.Names.AddUsage(t.Home(j), j.State, 0, delta)
}

// CountKinds counts the steps of a job in the kinds of their tasks: delta is 1 for a job that starts
// or is retried, and -1 for one that ends.
func (t *Tx) CountKinds(j *job.Job, delta int64) {
	job.EachKind(j.Plan.Graph, func(name, types string) {
		k := t.M.Names.EnsureKind(j.Namespace, name)
		k.LiveSteps += uint64(delta)
		if delta > 0 {
			t.M.RecordTypes(k, types)
		}
		t.M.Names.TouchKind(k)
	})
}

// AtQuota reports whether the cluster or a namespace has as many unfinished jobs as it may. Quotas
// hold back child jobs and redrives from VersionQueueRules on.
func (t *Tx) AtQuota(namespace string) bool {
	return t.Since(meta.VersionQueueRules) && t.M.Hooks.AtQuota(t, namespace)
}
