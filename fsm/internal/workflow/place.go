package workflow

import (
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// This file passes places (lease/place.go) between the steps and the jobs of a family.

// maxFanOutHops is the most hops that the items of one list add to a place, which expires after
// lease.MaxHops. If items added none, a loop over maps would stay ahead of its queue for dozens of
// maps. If every item added one, no job would keep its place after one large map.
const maxFanOutHops = 20

// countItems adds a hop for each of n items to the place of a step, up to maxFanOutHops.
func countItems(j *job.Job, step uint32, n uint64) {
	if p := j.Steps[step].Place; p.Exists() {
		p.Hops = min(p.Hops+uint8(min(n, maxFanOutHops)), lease.MaxHops)
		j.SetPlace(step, p)
	}
}

// placeAfter returns the place for the dependents of a finished step.
func placeAfter(t *txn.Tx, j *job.Job, i uint32) job.Place {
	p := lease.CurrentPlace(t, j, i)
	if j.Steps[i].State == record.TaskSkipped && !p.Taken {
		return p // nothing has run, so the job does not count as started
	}
	return lease.NextPlace(t, p)
}

// offerPlace gives a place, which may be the zero Place, to a step that has not begun. Each
// dependency calls it when it finishes. The last call counts, because it comes from the step that
// makes this one runnable. Earlier calls only add the queues that other branches have joined.
func offerPlace(j *job.Job, to dag.StepID, p job.Place) {
	s := &j.Steps[to]
	if s.State != record.TaskBlocked {
		return
	}
	if p.Related(s.Place) {
		if merged := p.Merge(s.Place); merged != p {
			p = merged
			p.Hops = max(p.Hops, s.Place.Hops)
		}
	}
	p.Taken = false
	j.SetPlace(uint32(to), p)
}

// offerPlaceToFinally is offerPlace for the finally steps, once no other step is left.
func offerPlaceToFinally(j *job.Job, p job.Place) {
	if finally := j.Plan.Graph.FinallySteps(); int(j.Left) == len(finally) {
		for _, i := range finally {
			offerPlace(j, i, p)
		}
	}
}

// InheritPlace gives the first steps of a new child job or compensation job the place of the work
// that has caused it, unless the job waits for a start time.
func InheritPlace(t *txn.Tx, j *job.Job) {
	derived := len(j.Opts.Parent) > 0 || len(j.Opts.UndoOf) > 0
	if !derived || !t.Since(meta.VersionStartedFirst) || j.NotBefore > t.Now {
		return
	}
	var p job.Place
	if of, ok := record.JobIDOf(j.Opts.UndoOf); ok {
		p = lease.NextPlace(t, placeToCompensate(t, t.Job(of)))
	} else {
		p = placeForChild(t, j)
	}
	if !p.Exists() {
		return
	}
	p.Started = false
	for i := range j.Steps {
		if j.Steps[i].Waiting == 0 {
			offerPlace(j, dag.StepID(i), p)
		}
	}
}

// placeForChild returns the place that a new child job gets from its parent's step.
func placeForChild(t *txn.Tx, child *job.Job) job.Place {
	at, _ := child.PlaceInParent()
	parent := t.Job(at.Job)
	if parent == nil || int(at.Step) >= len(parent.Steps) {
		return job.Place{}
	}
	q := t.Home(child)
	shared := t.Since(meta.VersionSharedOrder)
	if shared && q.StartedFirst {
		joinQueue(t, parent, at.Step, q.ID)
	}
	p := lease.CurrentPlace(t, parent, at.Step)
	if p.Taken { // the parent's step is a function, and has used the place itself
		return lease.NextPlace(t, p)
	}
	isElsewhere := p.Exists() && p.Queue != q.ID
	usesPlace := q.StartedFirst && !isElsewhere
	if shared { // later steps of the child may use it too
		usesPlace = q.StartedFirst || p.Exists()
	}
	if !usesPlace || !parent.Plan.Steps[at.Step].Step.Waits() {
		return p
	}
	switch seq := parent.Steps[at.Step].Seq; {
	case at.Shard > 1 && (at.Shard-1)%lease.MaxHops == 0:
		// The children for a long list would otherwise hold up the queue until the last is done.
		p = job.Place{Seq: t.NextSeq(), Queue: p.Queue}
		if q.StartedFirst {
			p.Queue = q.ID
		}
	case at.Shard <= 1 && !p.Exists() && seq != 0:
		// The step is in no queue itself, so it joins that of its first child. If it joined with a
		// later one, that child would overtake its siblings.
		p = job.Place{Seq: seq, Queue: q.ID}
	}
	parent.SetPlace(at.Step, p)
	if parent.Plan.Steps[at.Step].Step.Kind == dag.StepJobs && at.Shard <= maxFanOutHops {
		countItems(parent, at.Step, 1)
	}
	return p
}

// joinQueue gives the step of a parent a place in the queue of its child, unless it has one. Its
// children then share that place. If each had its own, a later child could get the place of one that
// has ended, and overtake its siblings.
func joinQueue(t *txn.Tx, parent *job.Job, step, queue uint32) {
	p := lease.CurrentPlace(t, parent, step)
	isFunction := !parent.Plan.Steps[step].Step.Waits()
	switch {
	case p.SeqIn(queue) != 0:
	case p.Exists():
		if !parent.Steps[step].Place.Exists() {
			// The function may be in its lane without a stored place, so it must not get a taken one.
			p = lease.NextPlace(t, p)
		}
		parent.SetPlace(step, p.MoveTo(queue, t.NextSeq()).MoveTo(p.Queue, p.Seq))
	case isFunction: // its own queue is first in, first out
		parent.SetPlace(step, job.Place{Seq: t.NextSeq(), Queue: queue})
	}
}

// placeToCompensate returns the place at which a job's work has stopped. The job may be nil.
func placeToCompensate(t *txn.Tx, j *job.Job) (latest job.Place) {
	switch {
	case j == nil:
		return job.Place{}
	case j.Failed && j.Reason == "" && int(j.FailedAt.Step) < len(j.Steps): // a step has failed it
		return lease.CurrentPlace(t, j, j.FailedAt.Step)
	}
	for i := range j.Steps {
		if p := lease.CurrentPlace(t, j, uint32(i)); p.Seq >= latest.Seq {
			latest = p
		}
	}
	return latest
}

// returnPlace adds the queues that an ending child job has joined, and the hops that it has used, to
// the place of its parent's step. Without the hops, each child would start from the parent's count,
// and nested loops and parallel calls would multiply lease.MaxHops. The children for the items of a
// list have their own limit, in placeForChild.
func returnPlace(t *txn.Tx, child *job.Job) {
	if len(child.Opts.Parent) == 0 || !child.Steps[0].Place.Exists() {
		return
	}
	parent, at := Parent(t, child)
	if parent == nil || parent.Plan.Steps[at.Step].Step.Kind == dag.StepJobs {
		return
	}
	p := parent.Steps[at.Step].Place
	hops := p.Hops
	queuedAgain := false // the child or the parent, so other jobs have had their turn
	for i := range child.Steps {
		switch own := child.Steps[i].Place; {
		case !own.Exists():
		case !p.Related(own):
			queuedAgain = true
		default:
			p = p.Merge(own)
			hops = max(hops, own.Hops)
		}
	}
	if !queuedAgain {
		p.Hops = min(hops+1, lease.MaxHops)
	}
	parent.SetPlace(at.Step, p)
}
