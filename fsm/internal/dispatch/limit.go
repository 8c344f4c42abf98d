package dispatch

import (
	"cmp"
	"slices"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/record"
)

// Limit restricts the grants of a namespace, a queue or a task kind, overall or for each fairness
// key. All limits are in memory.
type Limit struct {
	ID        uint32
	Namespace string
	Scope     fsmpb.LimitScope
	Name      string
	Per       bool // each partition has its own n
	Kind      fsmpb.LimitKind
	N, Burst  uint64
	Period    int64 // ms

	States map[string]*Limiter // what it has counted, by partition; derived, or stored apart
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

// Same reports whether c names this limit.
func (l *Limit) Same(c *fsmpb.Limit) bool {
	return l.Namespace == c.Namespace && l.Scope == c.Scope && l.Name == c.Name && l.Per == c.PerPartition && l.Kind == c.Kind
}

// limitByID finds a limit by its number.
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

// Bounds reports whether a limit applies to a task of a queue and a kind.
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
