package dispatch

import (
	"bytes"
	"iter"
	"maps"
	"slices"

	"github.com/fanfold/fanfold/fsm/internal/record"
)

// Lease is the right of a session to run one attempt of a task.
type Lease struct {
	Ref     record.TaskRef
	Queue   uint32
	Kind    uint32
	Part    uint64 // partition ID; 0: no fairness key
	Revoked bool   // the attempt is void, but still occupies its slot
	Cause   string // why it was revoked

	GrantedMS   int64
	LimitMS     int64 // when the attempt times out; 0 = never
	HeartbeatMS int64 // the heartbeat timeout; 0 = none
	Finished    bool  // its result is being uploaded, so no timeout applies. Invariant: LimitMS is 0.

	stored bool // Pebble has a record of it
	dirty  bool // it has changed since the last commit
	ended  bool
}

func EncodeLease(l *Lease) []byte {
	e := record.NewEncoder(48)
	e = record.AppendRef(e, l.Ref)
	e.Uint(uint64(l.Queue))
	e.Bool(l.Revoked)
	e.Str(l.Cause)
	e.Int(l.GrantedMS)
	e.Int(l.LimitMS)
	e.Uint(uint64(l.HeartbeatMS))
	e.Uint(uint64(l.Kind))
	e.Uint(l.Part)
	if l.Finished {
		e.Bool(true)
	}
	return e
}

func DecodeLease(b []byte) *Lease {
	d := record.NewDecoder("lease", b)
	l := new(Lease)
	l.Ref, _ = record.ParseRef(d.Raw(record.RefBytes))
	l.Queue = d.U32()
	l.Revoked = d.Bool()
	l.Cause = d.Str()
	l.GrantedMS = d.Int()
	l.LimitMS = d.Int()
	l.HeartbeatMS = int64(d.Uint())
	l.Kind = d.U32()
	l.Part = d.Uint()
	l.Finished = len(d.Rest) > 0 && d.Bool()
	d.End()
	return l
}

// MarkDirty notes that the next commit has to write the lease, and reports whether the lease was
// clean before.
func (l *Lease) MarkDirty() (first bool) {
	first = !l.dirty
	l.dirty = true
	return first
}

// MarkStored notes that the store has the lease as it is in memory.
func (l *Lease) MarkStored() { l.dirty, l.stored = false, true }

// Stored reports whether the store has a record of the lease.
func (l *Lease) Stored() bool { return l.stored }

// Ended reports whether the lease has been removed from its session.
func (l *Lease) Ended() bool { return l.ended }

// Lease returns the session's lease with a fencing token, or nil. It does not find the leases of a
// range that has not been split.
func (s *Session) Lease(f record.Fence) *Lease { return s.leases[f] }

// Fences returns the fencing tokens of the session's leases in ascending order.
func (s *Session) Fences() []record.Fence {
	return slices.SortedFunc(maps.Keys(s.leases), record.Fence.Compare)
}

// Leases yields the session's leases in no order, except those of ranges.
func (s *Session) Leases() iter.Seq2[record.Fence, *Lease] {
	return maps.All(s.leases) // Order-independent: only readers outside Apply call it, and they sort.
}

// HasRanges reports whether the session has leases that Leases leaves out.
func (s *Session) HasRanges() bool {
	used := 0
	for _, g := range s.Slots {
		used += int(g.used)
	}
	return used > len(s.leases)
}

// LeaseCount returns the number of leases of all sessions, including revoked ones and those in
// ranges.
func (d *Dispatcher) LeaseCount() int { return d.leaseCount }

// AddLease takes a slot for a new lease, and counts it for fairness and in the limits.
func (d *Dispatcher) AddLease(g *SlotGroup, f record.Fence, l *Lease, part *Partition) {
	q := d.names.Queues[l.Queue]
	g.Session.leases[f] = l
	d.leaseCount++
	start := d.latestStart(g)
	d.useSlot(g)
	d.names.Kinds[l.Kind].addRunning(g, 1)
	q.Started++
	q.grants++
	d.names.TouchQueue(q)
	name := ""
	if part != nil {
		part.Leased++
		name = part.Name
	}
	d.advanceTags(q, part)
	d.acquireLimits(q, l.Kind, name, start)
}

// RevokeLease voids a lease, which keeps its slot and its share of the concurrency limits until
// RemoveLease.
func (d *Dispatcher) RevokeLease(l *Lease, cause string) {
	if !l.Revoked && !l.ended {
		d.revoked[l.Ref.Job]++
	}
	l.Revoked, l.Cause = true, cause
}

// RemoveLease ends a lease, and frees its slot and its share of the concurrency limits.
func (d *Dispatcher) RemoveLease(s *Session, f record.Fence, l *Lease) {
	l.ended = true
	delete(s.leases, f)
	d.leaseCount--
	if l.Revoked {
		d.revoked[l.Ref.Job]--
		if d.revoked[l.Ref.Job] == 0 {
			delete(d.revoked, l.Ref.Job)
		}
	}
	g := s.Group(l.Queue)
	d.FreeSlot(g)
	d.names.Kinds[l.Kind].addRunning(g, -1)
	q := d.names.Queues[l.Queue]
	q.Started--
	d.names.TouchQueue(q)
	if p := d.partitions[l.Part]; p != nil {
		p.Leased--
		d.touchPartition(p)
	}
	d.releaseLimits(q, l)
}

// MayGrantRange reports whether a slot group may be granted several items at once. That requires
// that they are all prefetched, and that no fairness key or limit has to count them one by one.
func (d *Dispatcher) MayGrantRange(q *Queue, g *SlotGroup) bool {
	if g.Session.host.Isolating() { // trialLeases would see a range between two suspects only after a restart
		return false
	}
	uncounted := len(q.partitions)+len(q.limits) == 0 && d.crossQueueLimits == 0
	return g.Session.Shared == 0 && g.idle() == 0 && uncounted
}

// AddRangeLeases counts the n leases of a new range. Precondition: MayGrantRange.
func (d *Dispatcher) AddRangeLeases(g *SlotGroup, kind, n uint32) {
	q := d.names.Queues[g.Queue]
	d.leaseCount += int(n)
	g.addUsed(int(n))
	d.names.Kinds[kind].addRunning(g, int(n))
	q.Started += uint64(n)
	q.grants += uint64(n)
	d.names.TouchQueue(q)
}

// RemoveRangeLeases is the inverse of AddRangeLeases, for a range that ends as a whole.
func (d *Dispatcher) RemoveRangeLeases(s *Session, queue, kind, n uint32) {
	q := d.names.Queues[queue]
	d.leaseCount -= int(n)
	g := s.Group(queue)
	g.addUsed(-int(n))
	d.names.Kinds[kind].addRunning(g, -int(n))
	q.Started -= uint64(n)
	d.names.TouchQueue(q)
	d.Look(q)
}

// AdoptLease adds a lease from a range that is being split to the session. AddRangeLeases has
// already counted it.
func (s *Session) AdoptLease(f record.Fence, l *Lease) { s.leases[f] = l }

// HeldLease is a lease with its session and its fencing token.
type HeldLease struct {
	*Lease
	Session *Session
	Fence   record.Fence
}

// ActiveLeases returns the leases of a job that are not revoked, in the order of their fencing
// tokens. The caller has split the job's lease ranges.
func (d *Dispatcher) ActiveLeases(job record.JobID) (all []HeldLease) {
	for _, s := range d.sessions { // Order-independent: sorted below.
		for f, l := range s.leases { // Order-independent: sorted below.
			if l.Ref.Job == job && !l.Revoked {
				all = append(all, HeldLease{l, s, f})
			}
		}
	}
	slices.SortFunc(all, func(a, b HeldLease) int { return a.Fence.Compare(b.Fence) })
	return all
}

// HasLeases reports whether a job has any lease, revoked or not. The caller has split the job's
// lease ranges.
func (d *Dispatcher) HasLeases(job record.JobID) bool {
	d.work.Visits += len(d.sessions)
	for _, s := range d.sessions { // Order-independent: tests whether any lease matches.
		for _, l := range s.leases { // Order-independent: as above.
			if l.Ref.Job == job {
				return true
			}
		}
	}
	return false
}

// JobsWithRevokedLeases returns the IDs of the jobs that have a revoked lease, in ascending order.
func (d *Dispatcher) JobsWithRevokedLeases() []record.JobID {
	d.work.Visits += len(d.revoked)
	return slices.SortedFunc(maps.Keys(d.revoked), func(a, b record.JobID) int { return bytes.Compare(a[:], b[:]) })
}

// HasRevokedLease reports whether JobsWithRevokedLeases lists a job.
func (d *Dispatcher) HasRevokedLease(id record.JobID) bool {
	_, ok := d.revoked[id]
	return ok
}
