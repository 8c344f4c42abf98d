package kernel

import (
	"cmp"
	"slices"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/record"
)

// Limit bounds what may be granted of a queue or a kind of task, as a whole or for each partition. Limits
// are in memory whole; there are at most limitsMax.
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

// limit finds a limit by its number.
func (m *Machine) limit(id uint32) *Limit {
	i, ok := slices.BinarySearchFunc(m.Limits, id, func(l *Limit, id uint32) int { return cmp.Compare(l.ID, id) })
	if !ok {
		return nil
	}
	return m.Limits[i]
}

// AddLimit hangs a limit on its queue or kind.
func (m *Machine) AddLimit(l *Limit) {
	l.States = make(map[string]*Limiter)
	put := func(all []*Limit) []*Limit {
		i, _ := slices.BinarySearchFunc(all, l.ID, func(x *Limit, id uint32) int { return cmp.Compare(x.ID, id) })
		return slices.Insert(all, i, l)
	}
	m.Limits = put(m.Limits)
	if l.Scope == fsmpb.LimitScope_LIMIT_SCOPE_QUEUE {
		q := m.Names.Queue(l.Namespace, l.Name)
		q.limits = put(q.limits)
		return
	}
	m.taskLimits++
	if l.Scope == fsmpb.LimitScope_LIMIT_SCOPE_NAMESPACE {
		m.Names.Space(l.Namespace).leases = l
		for _, id := range m.queuesOf(l) {
			m.Names.Queues[id].limits = put(m.Names.Queues[id].limits)
		}
		return
	}
	k := m.Names.kind(l.Namespace, l.Name)
	k.limits = put(k.limits)
	m.epoch++
}

func (m *Machine) RemoveLimit(l *Limit) {
	cut := func(all []*Limit) []*Limit { return slices.DeleteFunc(all, func(x *Limit) bool { return x == l }) }
	m.Limits = cut(m.Limits)
	if l.Scope == fsmpb.LimitScope_LIMIT_SCOPE_QUEUE {
		q := m.Names.Queue(l.Namespace, l.Name)
		q.limits = cut(q.limits)
		return
	}
	m.taskLimits--
	if l.Scope == fsmpb.LimitScope_LIMIT_SCOPE_NAMESPACE {
		m.Names.Space(l.Namespace).leases = nil
		for _, id := range m.queuesOf(l) {
			m.Names.Queues[id].limits = cut(m.Names.Queues[id].limits)
		}
		return
	}
	k := m.Names.kind(l.Namespace, l.Name)
	k.limits = cut(k.limits)
	m.epoch++
}

// LimitChanged looks again at all that a limit bounds.
func (t *Tx) LimitChanged(l *Limit) {
	for _, id := range t.M.queuesOf(l) {
		t.unparkAll(t.M.Names.Queues[id])
	}
}

// Bounds reports whether a limit is on a queue or a kind.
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
