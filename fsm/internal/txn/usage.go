package txn

import (
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// Home returns the queue in whose usage a job counts, which is the queue of its first step.
func (t *Tx) Home(j *job.Job) *dispatch.Queue { return t.Env.Names.Queues[j.Plan.Steps[0].Queue] }

// AddUsage adds a job to its queue's usage, under the job's current state.
func (t *Tx) AddUsage(j *job.Job) { t.Env.Names.AddUsage(t.Home(j), j.State, 1, int64(j.Bytes)) }

// RemoveUsage removes a job from its queue's usage. The job must be in the state under which it was
// added.
func (t *Tx) RemoveUsage(j *job.Job) { t.Env.Names.AddUsage(t.Home(j), j.State, -1, -int64(j.Bytes)) }

// Charge adds the size of a newly stored value to a running job and to its queue's usage.
func (t *Tx) Charge(j *job.Job, bytes uint64) {
	j.Bytes, j.Dirty = j.Bytes+bytes, true
	t.Env.Names.AddUsage(t.Home(j), record.JobRunning, 0, int64(bytes))
}

// Resize changes the size of a job in any state by delta bytes, and its queue's usage with it.
func (t *Tx) Resize(j *job.Job, delta int64) {
	j.Bytes, j.Dirty = j.Bytes+uint64(delta), true
	t.Env.Names.AddUsage(t.Home(j), j.State, 0, delta)
}

// ChargeReplies changes the size of a queue's stored replies.
func (t *Tx) ChargeReplies(q *dispatch.Queue, delta int64) { t.Env.Names.AddReplyBytes(q, delta) }

// CountKinds updates dispatch.Kind.LiveSteps for each task name that a job uses. delta is 1 for a
// job that starts or is retried, and -1 for one that ends.
func (t *Tx) CountKinds(j *job.Job, delta int64) {
	job.EachKind(j.Plan.Graph, func(name, types string) {
		k := t.Env.Names.EnsureKind(j.Namespace, name)
		k.LiveSteps += uint64(delta)
		if delta > 0 {
			t.Env.RecordTypes(k, types)
		}
		t.Env.Names.TouchKind(k)
	})
}

// AtQuota reports whether the cluster or a namespace has reached its quota of unfinished jobs,
// which delays child jobs and redrives. It is always false before VersionQueueRules.
func (t *Tx) AtQuota(namespace string) bool {
	return t.Since(meta.VersionQueueRules) && t.Env.Hooks.AtQuota(t, namespace)
}
