package view

import (
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// countAhead counts the tasks of a lane that are served before the one at the given position.
func (v View) countAhead(w *WhyNot, q *dispatch.Queue, at dispatch.LanePosition, ref record.TaskRef) {
	count := func(low, high []byte, counts func(value []byte) bool) {
		read := 0
		v.Disk.Scan(low, high, func(_, value []byte) bool {
			if read == aheadMax || w.Ahead == aheadMax {
				w.AheadMore = true
				return false
			}
			read++
			if counts(value) {
				w.Ahead++
			}
			return true
		})
	}
	all := func([]byte) bool { return true }
	lane := record.KeyLane(at.Queue, at.Kind, at.Part, at.Priority)
	if !q.StartedFirst {
		count(lane, at.Key(ref.Shard), all)
		return
	}
	at.Kept = dispatch.KeptPlaceIn(v.Disk.Get(at.Key(ref.Shard)))
	if !at.IsKept() {
		at.Kept.Seq = at.Seq
	}
	count(at.KeptPrefix(), at.KeptKey(ref), all)
	at.Seq = at.Kept.Seq
	count(lane, at.Key(ref.Shard), func(value []byte) bool { return dispatch.KeptPlaceIn(value).Seq == 0 })
}

// A lane has a backlog of half-done jobs if its first halfDoneSample tasks have waited for
// halfDoneWaitMS, and belong to at least minHalfDone such jobs.
const (
	halfDoneSample = 40
	halfDoneWaitMS = 1000
	minHalfDone    = 20
)

// suggestsStartedFirst reports whether a lane has a backlog of half-done jobs, and its queue could
// be set to serve started jobs first.
func (v View) suggestsStartedFirst(q *dispatch.Queue, lane []byte) bool {
	if q.StartedFirst || q.Pending < halfDoneSample || v.State.Version < meta.VersionStartedFirst {
		return false
	}
	var sample []record.TaskRef
	v.Disk.Scan(lane, record.PrefixEnd(lane), func(key, value []byte) bool {
		if v.NowMS()-meta.SeqTimeMS(record.ParseRunnable(key).Seq) < halfDoneWaitMS {
			return false
		}
		ref, _ := record.ParseRef(value)
		sample = append(sample, ref)
		return len(sample) < halfDoneSample
	})
	if len(sample) < halfDoneSample {
		return false
	}
	jobs := make(map[record.JobID]bool)
	for _, ref := range sample {
		if id, ok := v.halfDoneJob(q, ref); ok {
			jobs[id] = true
		}
	}
	return len(jobs) >= minHalfDone
}

// halfDoneJob returns the job of a waiting task, or its nearest ancestor, from whose earlier work
// in q the task could have inherited a place.
func (v View) halfDoneJob(q *dispatch.Queue, ref record.TaskRef) (record.JobID, bool) {
	for range MaxChain {
		b := v.Disk.Get(record.KeyJob(ref.Job))
		if b == nil {
			break
		}
		j := job.DecodeJob(ref.Job, b)
		g := v.StoredGraph(j.Graph)
		if int(ref.Step) >= g.Len() {
			break
		}
		step := g.Step(dag.StepID(ref.Step))
		if step.Options.DelayMS > 0 || step.Until != nil {
			break
		}
		if step.Function() && passesPlace(q, step) && job.ReadJournal(v.Disk, j.Ref(ref.Step)).Count > 0 {
			return j.ID, true
		}
		if step.Function() && v.followsCallTo(q, ref) {
			return j.ID, true
		}
		for _, d := range g.Dependencies(dag.StepID(ref.Step)) {
			if passesPlace(q, g.Step(d)) {
				return j.ID, true
			}
		}
		var isChild bool
		if ref, isChild = j.PlaceInParent(); !isChild {
			break
		}
	}
	return record.JobID{}, false
}

// followsCallTo reports whether a function's call comes directly after one that has finished in q.
// The function then has a place in q, whichever queue it runs in.
func (v View) followsCallTo(q *dispatch.Queue, call record.TaskRef) bool {
	function := record.TaskRef{Job: call.Job, Step: call.Step}
	if v.State.Version < meta.VersionSharedOrder || call.Shard < 2 {
		return false
	}
	if call.Shard > job.ReadJournal(v.Disk, function).Count { // a rewind has removed it
		return false
	}
	e := job.ReadEntry(v.Disk, function, call.Shard-1)
	if e.Kind != job.EntryCall || !e.Finished() {
		return false
	}
	child := job.ReadJob(v.Disk, e.Child)
	return child != nil && passesPlace(q, v.StoredGraph(child.Graph).Step(0))
}

func passesPlace(q *dispatch.Queue, s *dag.Step) bool {
	return s.Kind != dag.StepSignal && s.Options.WithDefaults().Queue == q.Name
}
