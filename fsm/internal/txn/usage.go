package txn

import (
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
)

// Home is the queue that a job belongs to.
func (t *Tx) Home(j *job.Job) *dispatch.Queue { return t.M.Names.Queues[j.Plan.Steps[0].Queue] }

// TallyIn adds a job to its queue's tally, under the state that it has now.
func (t *Tx) TallyIn(j *job.Job) {
	q := t.Home(j)
	if j.State.Ended() {
		q.EndedTally(j.State).Add(j.Bytes)
	} else {
		q.Live.Add(j.Bytes)
		t.M.Names.Total.Jobs++
		q.Space.Total.Jobs++
	}
	t.M.Names.Total.Bytes += j.Bytes
	q.Space.Total.Bytes += j.Bytes
	t.M.Names.TouchQueue(q)
}

// TallyOut takes it out again.
func (t *Tx) TallyOut(j *job.Job) {
	q := t.Home(j)
	if j.State.Ended() {
		q.EndedTally(j.State).Sub(j.Bytes)
	} else {
		q.Live.Sub(j.Bytes)
		t.M.Names.Total.Jobs--
		q.Space.Total.Jobs--
	}
	t.M.Names.Total.Bytes -= j.Bytes
	q.Space.Total.Bytes -= j.Bytes
	t.M.Names.TouchQueue(q)
}

// Charge counts a value that a running job has taken in.
func (t *Tx) Charge(j *job.Job, v job.Value) {
	t.ChargeBytes(j, v.Size())
}

func (t *Tx) ChargeBytes(j *job.Job, n uint64) {
	q := t.Home(j)
	j.Bytes += n
	j.Dirty = true
	q.Live.Bytes += n
	t.M.Names.Total.Bytes += n
	q.Space.Total.Bytes += n
	t.M.Names.TouchQueue(q)
}

// AtQuota reports whether the cluster or a namespace has as many unfinished jobs as it may. Quotas
// hold back child jobs and redrives from VersionQueueRules on.
func (t *Tx) AtQuota(namespace string) bool {
	return t.Since(meta.VersionQueueRules) && t.M.Hooks.AtQuota(t, namespace)
}
