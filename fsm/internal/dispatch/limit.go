package dispatch

import (
	"cmp"
	"slices"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// Limit restricts the grants of a namespace, a queue or a task kind, overall or for each fairness
// key. All limits are in memory.
type Limit struct {
	ID        uint32
	Namespace string
	Scope     fsmpb.LimitScope
	Name      string
	Per       bool // N applies to each fairness key separately
	Kind      fsmpb.LimitKind
	N, Burst  uint64
	Period    int64 // ms

	States map[string]*Limiter // by fairness key, or under "" unless Per; not in the limit's record
}

func (l *Limit) Encode() []byte {
	e := record.NewEncoder(48 + len(l.Name))
	e.Str(l.Namespace)
	e.Byte(byte(l.Scope))
	e.Str(l.Name)
	e.Bool(l.Per)
	e.Byte(byte(l.Kind))
	e.Uint(l.N)
	e.Uint(l.Burst)
	e.Int(l.Period)
	return e
}

func DecodeLimit(id uint32, b []byte) *Limit {
	d := record.NewDecoder("limit", b)
	l := &Limit{
		ID: id, Namespace: d.Str(), Scope: fsmpb.LimitScope(d.Byte()), Name: d.Str(), Per: d.Bool(),
		Kind: fsmpb.LimitKind(d.Byte()), N: d.Uint(), Burst: d.Uint(), Period: d.Int(),
	}
	d.End()
	return l
}

// Same reports whether c identifies this limit. It does not compare N, Period and Burst.
func (l *Limit) Same(c *fsmpb.Limit) bool {
	return l.Namespace == c.Namespace && l.Scope == c.Scope && l.Name == c.Name && l.Per == c.PerPartition && l.Kind == c.Kind
}

// limitByID returns the limit with the given ID, or nil.
func (d *Dispatcher) limitByID(id uint32) *Limit {
	i, ok := slices.BinarySearchFunc(d.Limits, id, func(l *Limit, id uint32) int { return cmp.Compare(l.ID, id) })
	if !ok {
		return nil
	}
	return d.Limits[i]
}

// AddLimit attaches a limit to the queues or the kind that it applies to.
func (d *Dispatcher) AddLimit(l *Limit) {
	l.States = make(map[string]*Limiter)
	put := func(all []*Limit) []*Limit {
		i, _ := slices.BinarySearchFunc(all, l.ID, func(x *Limit, id uint32) int { return cmp.Compare(x.ID, id) })
		return slices.Insert(all, i, l)
	}
	d.Limits = put(d.Limits)
	if l.Scope == fsmpb.LimitScope_LIMIT_SCOPE_QUEUE {
		q := d.names.EnsureQueue(l.Namespace, l.Name)
		q.limits = put(q.limits)
		return
	}
	d.crossQueueLimits++
	if l.Scope == fsmpb.LimitScope_LIMIT_SCOPE_NAMESPACE {
		d.names.ensureNamespace(l.Namespace).leaseLimit = l
		for _, id := range d.queuesOf(l) {
			d.names.Queues[id].limits = put(d.names.Queues[id].limits)
		}
		return
	}
	k := d.names.EnsureKind(l.Namespace, l.Name)
	k.limits = put(k.limits)
	d.epoch++
}

// RemoveLimit is the inverse of AddLimit.
func (d *Dispatcher) RemoveLimit(l *Limit) {
	cut := func(all []*Limit) []*Limit { return slices.DeleteFunc(all, func(x *Limit) bool { return x == l }) }
	d.Limits = cut(d.Limits)
	if l.Scope == fsmpb.LimitScope_LIMIT_SCOPE_QUEUE {
		q := d.names.EnsureQueue(l.Namespace, l.Name)
		q.limits = cut(q.limits)
		return
	}
	d.crossQueueLimits--
	if l.Scope == fsmpb.LimitScope_LIMIT_SCOPE_NAMESPACE {
		d.names.ensureNamespace(l.Namespace).leaseLimit = nil
		for _, id := range d.queuesOf(l) {
			d.names.Queues[id].limits = cut(d.names.Queues[id].limits)
		}
		return
	}
	k := d.names.EnsureKind(l.Namespace, l.Name)
	k.limits = cut(k.limits)
	d.epoch++
}

// LimitChanged reconsiders the queues that a limit applies to.
func (d *Dispatcher) LimitChanged(l *Limit) {
	for _, id := range d.queuesOf(l) {
		d.unparkAll(d.names.Queues[id])
	}
}

// Bounds reports whether the limit applies to the tasks of kind k in queue q.
func (l *Limit) Bounds(q *Queue, k *Kind) bool {
	if q.Namespace != l.Namespace {
		return false
	}
	switch l.Scope {
	case fsmpb.LimitScope_LIMIT_SCOPE_QUEUE:
		return q.Name == l.Name
	case fsmpb.LimitScope_LIMIT_SCOPE_NAMESPACE:
		return true
	}
	return k.Name == l.Name
}

func (l *Limit) Proto() *fsmpb.Limit {
	return &fsmpb.Limit{Namespace: l.Namespace, Scope: l.Scope, Name: l.Name, PerPartition: l.Per, Kind: l.Kind, N: l.N, PeriodMs: l.Period, Burst: l.Burst}
}

// queuesOf returns the queues that a limit applies to.
func (d *Dispatcher) queuesOf(l *Limit) []uint32 {
	switch l.Scope {
	case fsmpb.LimitScope_LIMIT_SCOPE_QUEUE:
		return []uint32{d.names.EnsureQueue(l.Namespace, l.Name).ID}
	case fsmpb.LimitScope_LIMIT_SCOPE_NAMESPACE:
		return d.names.ensureNamespace(l.Namespace).Queues
	}
	return d.names.EnsureKind(l.Namespace, l.Name).queues
}

// State returns the limiter of a fairness key, which it creates if necessary.
func (l *Limit) State(partition string) *Limiter {
	if !l.Per {
		partition = ""
	}
	s := l.States[partition]
	if s == nil {
		s = &Limiter{limit: l, Name: partition}
		l.States[partition] = s
	}
	return s
}

// CountHeld counts the existing leases in a new concurrency limit.
func (d *Dispatcher) CountHeld(l *Limit) {
	for _, s := range d.sessions { // Order-independent: only counts.
		for _, x := range s.leases { // Order-independent: only counts.
			q, k := d.names.Queues[x.Queue], d.names.Kinds[x.Kind]
			if slices.Contains(q.limits, l) || slices.Contains(k.limits, l) {
				l.State(d.partitionName(x.Part)).Held++
			}
		}
	}
}

// countLoadedLease counts a lease that was loaded from the store in the concurrency limits that
// apply to it.
func (d *Dispatcher) countLoadedLease(l *Lease) {
	for _, all := range [][]*Limit{d.names.Queues[l.Queue].limits, d.names.Kinds[l.Kind].limits} {
		for _, x := range all {
			if x.Kind == fsmpb.LimitKind_LIMIT_KIND_CONCURRENCY {
				x.State(d.partitionName(l.Part)).Held++
			}
		}
	}
}

// acquireLimits counts a grant in every limit that applies to it. Its task begins by start.
func (d *Dispatcher) acquireLimits(q *Queue, kind uint32, partition string, start int64) {
	for _, l := range q.limits {
		d.countAttempt(l.State(partition), start)
	}
	for _, l := range d.names.Kinds[kind].limits {
		d.countAttempt(l.State(partition), start)
	}
}

// releaseLimits removes an ended lease from the concurrency limits, and wakes the lanes that they
// throttled.
func (d *Dispatcher) releaseLimits(q *Queue, l *Lease) {
	k := d.names.Kinds[l.Kind]
	if len(q.limits)+len(k.limits) == 0 {
		return
	}
	name := d.partitionName(l.Part)
	for _, all := range [][]*Limit{q.limits, k.limits} {
		for _, l := range all {
			if l.Kind == fsmpb.LimitKind_LIMIT_KIND_CONCURRENCY {
				d.releaseConcurrency(l.State(name))
			}
		}
	}
}

func (d *Dispatcher) releaseConcurrency(s *Limiter) {
	s.Held--
	for len(s.parked) > 0 {
		lane := s.parked[len(s.parked)-1].lane
		d.unpark(lane)
		d.reposition(lane)
		d.Look(d.names.Queues[lane.queue])
	}
	if s.Held == 0 {
		delete(s.limit.States, s.Name)
	}
	// Plain lanes are never parked, so their queues must be marked here. There may be very many
	// queues, so this is done only if the limit was full, and only for queues with a task and a
	// worker.
	if s.Name == "" && s.limit.Scope != fsmpb.LimitScope_LIMIT_SCOPE_QUEUE && s.Held+1 == s.limit.N {
		queues := d.queuesOf(s.limit)
		d.work.Visits += len(queues)
		for _, id := range queues {
			if q := d.names.Queues[id]; q.Pending > 0 && len(q.slotGroups) > 0 {
				d.Look(q)
			}
		}
	}
}

// HasLimits reports whether any limit applies to the tasks of a kind in a queue.
func (d *Dispatcher) HasLimits(queue, kind uint32) bool {
	return len(d.names.Queues[queue].limits)+len(d.names.kindOfLane(kind).limits) > 0
}

// Throttled reports whether a limit or a pause holds back the tasks of a kind and a partition.
func (d *Dispatcher) Throttled(q *Queue, kind uint32, part uint64) bool {
	k := d.names.kindOfLane(kind)
	return d.overallLimits(q, k).blocked || d.partitionLimits(q, k, d.partitionName(part)).blocked
}

// blockage says whether limits block a grant, and for how long: until a time, or until a lease
// ends.
type blockage struct {
	blocked bool
	until   int64    // when the last of the full rate limits and pauses allows a grant
	limiter *Limiter // a full concurrency limiter, or nil
}

// overallLimits returns the blockage from the limits of a queue and a kind that apply across
// fairness keys.
func (d *Dispatcher) overallLimits(q *Queue, k *Kind) (f blockage) {
	f.add(q.limits, false, "", d.state.NowMS)
	f.add(k.limits, false, "", d.state.NowMS)
	return f
}

// partitionLimits returns the blockage from the limits for one fairness key, including pauses.
func (d *Dispatcher) partitionLimits(q *Queue, k *Kind, partition string) (f blockage) {
	f.add(q.limits, true, partition, d.state.NowMS)
	f.add(k.limits, true, partition, d.state.NowMS)
	if len(d.pauses) > 0 {
		if until := d.pausedUntil(k.ID, partition); until > d.state.NowMS {
			f.blocked, f.until = true, max(f.until, until)
		}
	}
	return f
}

func (f *blockage) add(limits []*Limit, per bool, partition string, now int64) {
	for _, l := range limits {
		if l.Per != per {
			continue
		}
		s := l.States[partition]
		if s == nil {
			continue
		}
		if ok, until := s.Room(now); !ok {
			f.blocked, f.until = true, max(f.until, until)
			if until == 0 {
				f.limiter = s
			}
		}
	}
}
