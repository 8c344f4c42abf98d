package stream

import (
	"cmp"
	"maps"
	"slices"

	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/payload"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// One rule decides what is withdrawn: the values of work that will run again, has failed for good,
// or that a retry has discarded. The exported functions of this file require that the job and its
// top-level job are counted in their queues' usage.

// AttemptStarts withdraws the values that a task's new attempt will produce again. Waiting for its
// first append would not do, because it may append nothing.
func AttemptStarts(t *txn.Tx, j *job.Job, ref record.TaskRef) {
	if !j.Streams {
		return
	}
	t.Spend(txn.KeyCost)
	if t.Get(keyReceipt(ref)) == nil {
		return
	}
	path := segmentOf(t, j, ref).path()
	resume := resumePoint(t, j, ref)
	for _, s := range targetsOf(t, lineageOf(t, j)) {
		s.withdraw(s.path+path, resume)
		s.announce()
	}
}

// Failed withdraws the values of a task, or of a function's next step, that has failed for good. Its
// job may go on with a fallback, whose text would otherwise follow the broken one.
func Failed(t *txn.Tx, j *job.Job, ref record.TaskRef) {
	if t.Since(meta.VersionFailedStreams) {
		AttemptStarts(t, j, ref)
	}
}

// JobReopened withdraws the values of the work that a retry has discarded. That work may never be
// dispatched again, as in a branch that is no longer taken.
func JobReopened(t *txn.Tx, j *job.Job) {
	withdrawDiscarded(t, j, func(step uint32) bool { return j.Steps[step].State == record.TaskBlocked })
}

// Rewound is JobReopened for one function of an unfinished job.
func Rewound(t *txn.Tx, j *job.Job, function uint32) {
	withdrawDiscarded(t, j, func(step uint32) bool { return step == function })
}

func withdrawDiscarded(t *txn.Tx, j *job.Job, runsAgain func(step uint32) bool) {
	if !j.Streams {
		return
	}
	for _, s := range targetsOf(t, lineageOf(t, j)) {
		for _, path := range s.pathsUnder(s.path + pathOf(runOf(t, j))) {
			p := firstSegment(path[len(s.path):])
			if runsAgain(uint32(p.step)) {
				s.withdrawIfDiscarded(path, j, p)
			}
		}
		s.announce()
	}
}

// withdrawIfDiscarded handles one task, whose path leads through segment p of j.
func (s *target) withdrawIfDiscarded(path string, j *job.Job, p segment) {
	ref := j.Ref(uint32(p.step))
	now := segmentOf(s.t, j, ref)
	switch {
	case p.epoch != now.epoch, p.functionRun > now.functionRun:
		s.withdraw(path, progress{})
	case !isFunction(j, ref.Step): // it resumes, and AttemptStarts finds the tasks that run again
	case p.functionRun < now.functionRun: // that run is final
	case p.shard == 0:
		s.withdraw(path, resumePoint(s.t, j, ref))
	case p.shard >= nextEntry(s.t, j, ref): // the call was removed
		s.withdraw(path, progress{})
	}
}

// JobCreated withdraws the values of the child job that j replaces, and those of its descendants.
func JobCreated(t *txn.Tx, j *job.Job) {
	at, isChild := j.PlaceInParent()
	if !isChild || !t.Since(meta.VersionStreams) {
		return
	}
	parent := t.Job(at.Job)
	mayReplace := parent != nil && parent.Streams && parent.Round > 0 // a first run has no earlier child
	if !mayReplace || parentOf(t, j) == nil {
		return
	}
	targets := targetsOf(t, lineageOf(t, parent))
	top := targets[len(targets)-1]
	for _, path := range top.pathsUnder(top.path + segmentOf(t, parent, at).anyEpoch()) {
		top.withdraw(path, progress{})
	}
	top.announce()
}

// progress is the work of a task that its next attempt will skip. The zero value has none.
type progress struct {
	nextEntry uint64
	saved     map[string]job.Checkpoint // by the name of the sub-step; "" is the checkpoint
}

func resumePoint(t *txn.Tx, j *job.Job, ref record.TaskRef) progress {
	p := progress{nextEntry: nextEntry(t, j, ref), saved: map[string]job.Checkpoint{}}
	tk := t.Task(j, ref)
	for slot := range tk.Saves {
		if c, ok := payload.ReadCheckpoint(t, ref, tk, slot); ok {
			t.Spend(txn.KeyCost + len(c.Data)/txn.ReadBytesPerCost)
			p.saved[c.Name] = c
		}
	}
	return p
}

// savedAfter reports whether the step of a batch has saved the given name after appending it.
func (p progress) savedAfter(e *event, name string) bool {
	c, ok := p.saved[name]
	order := cmp.Or(
		cmp.Compare(c.Fence.Index, e.fence.Index), cmp.Compare(c.Fence.Pos, e.fence.Pos), cmp.Compare(c.Seq, e.saves))
	return ok && c.Owner == e.owner && order > 0
}

// withdraw deletes the values of a task that its progress does not cover.
func (s *target) withdraw(path string, p progress) {
	head := s.head(path)
	var newestKept uint64
	for n := head; n > s.Expired; {
		e := s.event(n)
		next := e.previous
		switch {
		case !e.isBatch():
		// All earlier batches are covered too, unless a retry has removed the step before this one.
		case e.entry < p.nextEntry, e.entry == p.nextEntry && p.savedAfter(e, ""):
			newestKept = max(newestKept, n)
			next = 0
		case p.savedAfter(e, ""), p.savedAfter(e, e.subStep):
			newestKept = max(newestKept, n)
		default:
			s.deleteValues(n, e)
		}
		n = next
	}
	if newestKept != head {
		s.setHead(path, newestKept)
	}
}

func (s *target) deleteValues(n uint64, e *event) {
	s.put(n, &event{timeMS: e.timeMS, previous: e.previous})
	s.Bytes -= uint64(len(e.values))
	if n > s.EarlierRuns {
		s.RunBytes -= e.size()
	}
	s.withdrawn[e.name] = append(s.withdrawn[e.name], n)
}

// announce adds an event to each stream that has lost batches.
func (s *target) announce() {
	if len(s.withdrawn) == 0 {
		return
	}
	for _, name := range slices.Sorted(maps.Keys(s.withdrawn)) {
		slices.Sort(s.withdrawn[name])
		s.add(&event{name: name, withdrawn: s.withdrawn[name]})
	}
	s.save()
}

// pathsUnder returns the paths with a prefix whose tasks have batches.
func (s *target) pathsUnder(prefix string) (paths []string) {
	start := len(keyHead(s.j.ID, ""))
	s.t.Scan(keyHead(s.j.ID, prefix), func(key, _ []byte) bool {
		paths = append(paths, string(key[start:]))
		return true
	})
	s.t.Spend(txn.KeyCost * (1 + len(paths)))
	return paths
}
