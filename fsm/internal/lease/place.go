package lease

import (
	"cmp"

	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// In a queue that serves started jobs first, a step passes its place on to the work that it makes
// runnable (workflow/place.go). The place is stored in the receiving step, so it survives if that
// work is deferred to a later entry. It is good for one sequence number: whatever gives the task
// another, such as a backoff or a function's continue-as-new, sends it to the back.
//
// A place has a number for each such queue, which the job gets when it first arrives there. One
// number for all queues would be simpler. But every job in the backlog of the first queue would
// then be older than a task that is submitted directly to the second, which might wait for hours.

// MaxHops is how often a place is passed on, so that a loop cannot starve the jobs behind it.
const MaxHops = 100

// TakePlace returns the sequence number for a step that becomes runnable. The step keeps the place
// that it was given if that is unused.
func TakePlace(t *txn.Tx, j *job.Job, step uint32) (seq uint64) {
	seq = t.NextSeq()
	if p := j.Steps[step].Place; p.Exists() {
		j.SetPlace(step, enter(t, p, t.Env.Names.Queues[j.Plan.Steps[step].Queue], seq))
	}
	return seq
}

// enter returns what becomes of p when its step joins q with the sequence number seq.
func enter(t *txn.Tx, p job.Place, q *dispatch.Queue, seq uint64) job.Place {
	switch {
	case p.Taken:
		return job.Place{}
	case p.Queue == q.ID:
		if !q.StartedFirst { // the order was changed
			return job.Place{}
		}
	case !t.Since(meta.VersionSharedOrder):
		return job.Place{}
	case q.StartedFirst:
		p = p.MoveTo(q.ID, cmp.Or(p.SeqIn(q.ID), seq))
	default: // the step only carries the place for later steps
	}
	p.Taken = true
	return p
}

// CurrentPlace returns the place that a step has inherited, or else the one at which it joined its
// queue. The latter is not stored, so single tasks pay nothing for the setting, and the setting
// applies to an existing backlog.
func CurrentPlace(t *txn.Tx, j *job.Job, step uint32) job.Place {
	s, sp := &j.Steps[step], &j.Plan.Steps[step]
	if s.Place.Exists() || !t.Env.Names.Queues[sp.Queue].StartedFirst || sp.Step.Waits() {
		return s.Place
	}
	seq := s.Seq
	if g := t.GroupOf(j, j.Ref(step)); g != nil {
		seq = g.Seq
	}
	if seq == 0 {
		return job.Place{}
	}
	return job.Place{Seq: seq, Queue: sp.Queue, Taken: true}
}

// NextPlace returns the place of the work that follows, in the same job, the work done at p.
//
// A step inherits the place of the dependency that finished last, a child job that of its caller,
// and a compensation that of the failed step, or else the job's latest. A caller that resumes keeps
// its own, and gains those that its child has obtained in other queues; from an EachJob, only the
// one in the queue of the children's first step. A released task, and a map item after a backoff,
// keep their places. A job has places in the nine queues that it has used last. Toward MaxHops, a
// map or an EachJob counts once for each item, up to 20, and parallel branches count separately.
func NextPlace(t *txn.Tx, p job.Place) job.Place {
	if !p.Exists() {
		return p
	}
	if p.Hops >= MaxHops {
		// A place at the back rather than none, so that a call and its caller wait only once.
		p = job.Place{Seq: t.NextSeq(), Queue: p.Queue}
	}
	if !p.Started {
		p.Level = min(p.Level+1, dispatch.MaxPlaceLevel)
	}
	p.Hops++
	p.Started = true
	p.Taken = false
	return p
}

// KeepPlace lets a function whose attempt ends continue at its place. It must be called before the
// task's sequence number is cleared.
func KeepPlace(t *txn.Tx, j *job.Job, step uint32) {
	j.SetPlace(step, NextPlace(t, CurrentPlace(t, j, step)))
}
