package txn

import (
	"cmp"
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// LeaseRange is a run of consecutive map items that are granted to one session together, as
// prefetched tasks (dispatch.SlotGroup.Prefetch). It serves tasks that are shorter than a round
// trip to the leader. Each item is stored as a task with its own lease. But until one of them is
// needed individually, the range is one object in memory and one message to the worker, and one
// command completes it.
//
// With a separate task, lease, grant and report for each item, a map of a million items takes three
// times as long.
//
// A restarted replica has only the individual items, and an entry must have the same effect there.
// So code that needs one of the tasks or leases first splits the range (SplitRange), and completing
// a range has the same effect as completing each item.
type LeaseRange struct {
	Ref       record.TaskRef // of the first item
	Fence     record.Fence   // of the first item; the others have consecutive positions
	Cursors   []dag.Cursor   // each item's position in the map's input list
	Session   *dispatch.Session
	Queue     uint32
	Kind      uint32
	GrantedMS int64 // unix ms
	Stored    bool  // Pebble has the records of its items
	ended     bool  // the range was completed or split
}

const (
	// MaxRangeItems limits the number of items in a range.
	MaxRangeItems = 128
	// MaxRangeBytes is the total input size at which a range takes no more items.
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

// Task builds the task record of item i.
func (x *LeaseRange) Task(i int) *job.Task {
	return &job.Task{State: record.TaskStarted, Session: x.Session.ID, Fence: x.FenceOf(i), ListCursor: x.Cursors[i]}
}

// AddRange registers a new range, so that RangeOf finds it.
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

// RangeOf returns the range that contains an item, or nil.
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

// LeaseAt returns a session's lease on a task under a fencing token, or nil. For an item of a range
// it returns a temporary Lease, and does not split the range.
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

// RemoveRange marks a range as ended and unregisters it.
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

// SplitRange replaces a range by individual tasks and leases, as if its items had been granted one
// by one.
func (t *Tx) SplitRange(x *LeaseRange) {
	t.Env.RemoveRange(x)
	t.Env.EntryWork.Visits += x.Len()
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

// splitStepRanges splits all ranges of a map.
func (t *Tx) splitStepRanges(id record.JobID, step uint32) {
	for _, x := range slices.Clone(t.Env.ranges[record.TaskRef{Job: id, Step: step}]) {
		t.SplitRange(x)
	}
}

// SplitRanges splits all ranges for which f returns true.
func (t *Tx) SplitRanges(f func(*LeaseRange) bool) {
	var all []*LeaseRange
	// Order-independent: each range becomes its own leases and task records, at no cost to the
	// budget.
	for _, of := range t.Env.ranges {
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

// flushRanges writes the task and lease records of the ranges that this transaction granted and
// that have not ended.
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

// RangesOf returns the ranges of a session, in the order of their fencing tokens.
func (m *Env) RangesOf(s *dispatch.Session) (found []*LeaseRange) {
	for _, all := range m.ranges { // Order-independent: sorted below.
		for _, x := range all {
			if x.Session == s {
				found = append(found, x)
			}
		}
	}
	slices.SortFunc(found, func(a, b *LeaseRange) int { return a.Fence.Compare(b.Fence) })
	return found
}

// RangeLeases counts the leases that a session has in ranges, by queue. The invariant checker uses
// it.
func (m *Env) RangeLeases(s *dispatch.Session) map[uint32]uint32 {
	byQueue := make(map[uint32]uint32)
	for _, x := range m.RangesOf(s) {
		byQueue[x.Queue] += uint32(x.Len())
	}
	return byQueue
}
