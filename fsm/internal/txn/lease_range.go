package txn

import (
	"cmp"
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/record"
)

// A stretch is consecutive items of a map that a session is granted together, to wait in its worker: tasks so short that the way there
// and back would take longer than they do (SlotGroup.Prefetch). Each is a task with a lease of its own, and stored as such. But as long as
// nobody asks for one of them alone, they are one object in memory, are one message to the worker, and end by one command.
//
// The naive way, a task, a lease, a grant and a report for each of a million items, takes three times as long.
//
// What an entry does is the same whether a replica has a stretch or, after a restart, only its items. So whoever looks for a task or a
// lease and does not find it takes the stretch apart first (loosen), and the end of a stretch does what the ends of its items would.
type LeaseRange struct {
	Ref       record.TaskRef // of the first item
	Fence     record.Fence   // of the first; those of the others follow
	Cursors   []dag.Cursor   // where each item is in the map's list
	Session   *dispatch.Session
	Queue     uint32
	Kind      uint32
	GrantedMS int64 // unix ms
	Stored    bool  // Pebble has the records of its items
	ended     bool  // it has ended, or was taken apart
}

const (
	// MaxRangeItems bounds the items of a stretch.
	MaxRangeItems = 128
	// MaxRangeBytes ends a stretch whose inputs are larger together.
	MaxRangeBytes = 64 << 10
)

func (x *LeaseRange) Len() int { return len(x.Cursors) }

func (x *LeaseRange) RefOf(i int) record.TaskRef {
	r := x.Ref
	r.Shard += uint64(i)
	return r
}

func (x *LeaseRange) FenceOf(i int) record.Fence {
	f := x.Fence
	f.Pos += uint32(i)
	return f
}

func (x *LeaseRange) lease(i int) *dispatch.Lease {
	l := &dispatch.Lease{Ref: x.RefOf(i), Queue: x.Queue, Kind: x.Kind, GrantedMS: x.GrantedMS}
	if x.Stored {
		l.MarkStored()
	}
	return l
}

func (x *LeaseRange) Task(i int) *job.Task {
	return &job.Task{State: record.TaskStarted, Session: x.Session.ID, Fence: x.FenceOf(i), ListCursor: x.Cursors[i]}
}

func (m *Env) AddRange(x *LeaseRange) {
	step := record.TaskRef{Job: x.Ref.Job, Step: x.Ref.Step}
	all := m.ranges[step]
	i, _ := findRange(all, x.Ref.Shard)
	m.ranges[step] = slices.Insert(all, i, x)
}

func findRange(all []*LeaseRange, shard uint64) (int, bool) {
	return slices.BinarySearchFunc(all, shard, func(x *LeaseRange, shard uint64) int {
		if x.Ref.Shard <= shard && shard < x.Ref.Shard+uint64(x.Len()) {
			return 0
		}
		return cmp.Compare(x.Ref.Shard, shard)
	})
}

// RangeOf finds the stretch that an item is in; nil: it is in none.
func (m *Env) RangeOf(ref record.TaskRef) *LeaseRange {
	if len(m.ranges) == 0 {
		return nil
	}
	all := m.ranges[record.TaskRef{Job: ref.Job, Step: ref.Step}]
	if i, ok := findRange(all, ref.Shard); ok {
		return all[i]
	}
	return nil
}

// LeaseAt finds a lease, one in a stretch too, or nil.
func (m *Env) LeaseAt(session uint64, f record.Fence, ref record.TaskRef) *dispatch.Lease {
	if x := m.RangeOf(ref); x != nil {
		if i := int(ref.Shard - x.Ref.Shard); x.Session.ID == session && x.FenceOf(i) == f {
			return x.lease(i)
		}
		return nil
	}
	if s := m.Session(session); s != nil && s.Lease(f) != nil && s.Lease(f).Ref == ref {
		return s.Lease(f)
	}
	return nil
}

// RemoveRange takes a stretch out of memory.
func (m *Env) RemoveRange(x *LeaseRange) {
	x.ended = true
	step := record.TaskRef{Job: x.Ref.Job, Step: x.Ref.Step}
	all := m.ranges[step]
	if len(all) == 1 {
		delete(m.ranges, step)
		return
	}
	i, _ := findRange(all, x.Ref.Shard)
	m.ranges[step] = slices.Delete(all, i, i+1)
}

// SplitRange makes of a stretch what its items would be if they had been granted one by one.
func (t *Tx) SplitRange(x *LeaseRange) {
	t.M.RemoveRange(x)
	t.M.Did.Visits += x.Len()
	for i := range x.Cursors {
		l := x.lease(i)
		x.Session.AdoptLease(x.FenceOf(i), l)
		if x.Stored {
			continue
		}
		t.SaveLease(x.Session.ID, x.FenceOf(i), l)
		t.NewTask(x.RefOf(i), x.Task(i)).Dirty = true
	}
}

// splitStepRanges does it for all stretches of a map.
func (t *Tx) splitStepRanges(id record.JobID, step uint32) {
	for _, x := range slices.Clone(t.M.ranges[record.TaskRef{Job: id, Step: step}]) {
		t.SplitRange(x)
	}
}

// SplitRanges does it for all that f chooses.
func (t *Tx) SplitRanges(f func(*LeaseRange) bool) {
	var all []*LeaseRange
	// Order-independent: each range becomes its own leases and task records, at no cost to the
	// budget.
	for _, of := range t.M.ranges {
		for _, x := range of {
			if f(x) {
				all = append(all, x)
			}
		}
	}
	for _, x := range all {
		t.SplitRange(x)
	}
}

// flushRanges writes the items of those that came with this batch and still run.
func (t *Tx) flushRanges() {
	for _, x := range t.NewRanges {
		if x.ended {
			continue
		}
		for i := range x.Cursors {
			t.setFinal(record.KeyTask(x.RefOf(i)), job.EncodeTask(x.Task(i)))
		}
		for i := range x.Cursors {
			t.setFinal(record.KeyLease(x.Session.ID, x.FenceOf(i)), dispatch.EncodeLease(x.lease(i)))
		}
		x.Stored = true
	}
	t.NewRanges = t.NewRanges[:0]
}

// RangeLeases counts the leases that a session has in ranges, by queue. It is for checks.
func (m *Env) RangeLeases(s *dispatch.Session) map[uint32]uint32 {
	byQueue := make(map[uint32]uint32)
	for _, all := range m.ranges { // Order-independent: only counts.
		for _, x := range all {
			if x.Session == s {
				byQueue[x.Queue] += uint32(x.Len())
			}
		}
	}
	return byQueue
}
