package kernel

import (
	"maps"
	"slices"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/record"
)

// Session is a worker's registration. Sessions and their leases are in memory whole: they are
// bounded by the workers' slots.
type Session struct {
	ID        uint64
	Namespace string
	Worker    string
	Kinds     []*fsmpb.TaskKind
	Labels    map[string]string
	OpenedMS  int64
	TtlMS     int64
	Draining  bool
	Away      bool // its connection has ended: SetConnected
	nonce     []byte
	Version   string // of its tasks; "": it has not said

	Announced bool  // see Announce
	isolate   bool  // if it is lost, its tasks become suspects
	awayMS    int64 // with isolate: when its connection ended
	host      hosting

	Shared uint32 // slots that all its queues share; 0 = each queue has its own
	Strict bool   // shared: the queue of the greatest weight first, always
	pass   uint64 // shared, not strict: the virtual time of its queues' turns

	Slots  []*slotGroup // in the order of the worker's list
	used   uint32       // leases, revoked ones included
	dirty  bool
	open   bool // in the list that openSessions makes
	kindID map[uint32]bool
	bound  uint32 // the number of its version, while jobs are bound to that
	leases map[record.Fence]*Lease
}

// slotGroup is the slots that a session has in one queue.
type slotGroup struct {
	s     *Session
	Queue uint32
	Slots uint32 // shared: the weight
	// prefetch is how many leases the session may have beyond its slots: tasks so short that the way to the
	// leader and back takes longer wait in the worker until a slot is free. 0 with shared slots.
	Prefetch uint32
	pass     uint64 // shared, not strict: when it is its turn
	used     uint32 // leases, revoked ones included: the worker is still busy with them
}

// free is how many leases more the session may have.
func (g *slotGroup) free() uint32 {
	if g.s.Resting() || g.used >= g.Slots+g.Prefetch {
		return 0
	}
	return g.Slots + g.Prefetch - g.used
}

// Resting reports whether a session is granted nothing, except in trials.
func (s *Session) Resting() bool { return s.Draining || s.Away || s.host.reserved }

// idle is how many of them would begin at once.
func (g *slotGroup) idle() uint32 { return g.Slots - min(g.Slots, g.used) }

// Lease is the right of a session to run one attempt of a task.
type Lease struct {
	Ref     record.TaskRef
	Queue   uint32
	Kind    uint32
	Part    uint64 // partition; 0 = ""
	Revoked bool   // the attempt is over: only the slot is still taken
	Cause   string

	GrantedMS int64
	LimitMS   int64 // when the attempt is out of time; 0 = never
	PulseMS   int64 // its function has to give a sign of life that often; 0 = need not

	stored bool // Pebble has a record of it
	listed bool // in Tx.leases
	over   bool
}

// heldLease is a lease whose record is to be written.
type heldLease struct {
	*Lease
	session uint64
	fence   record.Fence
}

// keepLease has a lease written that is new or has changed, unless it is over before the next batch: most are.
func (t *Tx) keepLease(session uint64, f record.Fence, l *Lease) {
	t.M.Did.KeysWritten++
	if !l.listed {
		l.listed = true
		t.leases = append(t.leases, heldLease{l, session, f})
	}
}

func (s *Session) encode() []byte {
	e := record.NewEncoder(128)
	e.Str(s.Namespace)
	e.Str(s.Worker)
	e.Int(s.OpenedMS)
	e.Int(s.TtlMS)
	e.Bool(s.Draining)
	e.Bytes(s.nonce)
	e.Uint(uint64(len(s.Slots)))
	for _, g := range s.Slots {
		e.Uint(uint64(g.Queue))
		e.Uint(uint64(g.Slots))
		e.Uint(g.pass)
	}
	e.Uint(uint64(s.Shared))
	e.Bool(s.Strict)
	e.Uint(s.pass)
	e.Uint(uint64(len(s.Kinds)))
	for _, k := range s.Kinds {
		e.Str(k.Name)
		e.Str(k.Types)
	}
	e.Uint(uint64(len(s.Labels)))
	for _, k := range slices.Sorted(maps.Keys(s.Labels)) {
		e.Str(k)
		e.Str(s.Labels[k])
	}
	extended := s.Announced || s.host.reserved
	if extended || s.Away || s.Version != "" || slices.ContainsFunc(s.Slots, func(g *slotGroup) bool { return g.Prefetch > 0 }) { // rare, and later than the rest
		for _, g := range s.Slots {
			e.Uint(uint64(g.Prefetch))
		}
	}
	if extended || s.Away || s.Version != "" { // later still
		e.Bool(s.Away)
	}
	if extended || s.Version != "" {
		e.Str(s.Version)
	}
	if extended {
		e.Bool(s.Announced)
		e.Bool(s.isolate)
		e.Int(s.awayMS)
		e.Bool(s.host.reserved)
		e.Int(s.host.sinceMS)
		e.Fence(s.host.trial)
		e.Int(s.host.untilMS)
	}
	return e
}

func DecodeSession(id uint64, b []byte) *Session {
	d := record.NewDecoder("session", b)
	s := &Session{ID: id, Namespace: d.Str(), Worker: d.Str(), OpenedMS: d.Int(), TtlMS: d.Int(), Draining: d.Bool(), nonce: d.Bytes()}
	for n := d.Uint(); n > 0 && !d.Bad; n-- {
		s.Slots = append(s.Slots, &slotGroup{s: s, Queue: d.U32(), Slots: d.U32(), pass: d.Uint()})
	}
	s.Shared, s.Strict, s.pass = d.U32(), d.Bool(), d.Uint()
	for n := d.Uint(); n > 0 && !d.Bad; n-- {
		s.Kinds = append(s.Kinds, &fsmpb.TaskKind{Name: d.Str(), Types: d.Str()})
	}
	for n := d.Uint(); n > 0 && !d.Bad; n-- {
		if s.Labels == nil {
			s.Labels = make(map[string]string)
		}
		k := d.Str()
		s.Labels[k] = d.Str()
	}
	for i := 0; len(d.B) > 0 && !d.Bad && i < len(s.Slots); i++ {
		s.Slots[i].Prefetch = d.U32()
	}
	if len(d.B) > 0 && !d.Bad {
		s.Away = d.Bool()
	}
	if len(d.B) > 0 && !d.Bad {
		s.Version = d.Str()
	}
	if len(d.B) > 0 && !d.Bad {
		s.Announced, s.isolate, s.awayMS = d.Bool(), d.Bool(), d.Int()
		s.host = hosting{reserved: d.Bool(), sinceMS: d.Int(), trial: d.Fence(), untilMS: d.Int()}
	}
	d.End()
	return s
}

func encodeLease(l *Lease) []byte {
	e := record.NewEncoder(48)
	e = record.AppendRef(e, l.Ref)
	e.Uint(uint64(l.Queue))
	e.Bool(l.Revoked)
	e.Str(l.Cause)
	e.Int(l.GrantedMS)
	e.Int(l.LimitMS)
	e.Uint(uint64(l.PulseMS))
	e.Uint(uint64(l.Kind))
	e.Uint(l.Part)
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
	l.PulseMS = int64(d.Uint())
	l.Kind = d.U32()
	l.Part = d.Uint()
	d.End()
	return l
}

// attach puts a session into memory: its kinds, its slots.
func (m *Machine) attach(s *Session) {
	s.kindID = make(map[uint32]bool, len(s.Kinds))
	s.leases = make(map[record.Fence]*Lease)
	s.bound = m.Names.boundIDs[[2]string{s.Namespace, s.Version}]
	for _, k := range s.Kinds {
		kd := m.Names.kind(s.Namespace, k.Name)
		kd.sessions++
		s.kindID[kd.ID] = true
	}
	for _, g := range s.Slots {
		q := m.Names.Queues[g.Queue]
		q.slots = append(q.slots, g) // ids only grow
		m.Look(q)
	}
	if s.Shared > 0 {
		m.sharing = append(m.sharing, s) // ids only grow
	}
	if s.host.reserved {
		m.addHost(s)
	}
	m.epoch++
	m.sessions[s.ID] = s
	m.nonces[string(s.nonce)] = s.ID
}

// detach takes a session out of memory. Precondition: it holds no leases.
func (m *Machine) detach(s *Session) {
	for _, k := range s.Kinds {
		m.Names.kind(s.Namespace, k.Name).sessions--
	}
	for _, g := range s.Slots {
		q := m.Names.Queues[g.Queue]
		q.slots = slices.DeleteFunc(q.slots, func(x *slotGroup) bool { return x == g })
	}
	m.sharing = slices.DeleteFunc(m.sharing, func(x *Session) bool { return x == s })
	m.hosts = slices.DeleteFunc(m.hosts, func(x *Session) bool { return x == s })
	m.epoch++
	delete(m.sessions, s.ID)
	delete(m.nonces, string(s.nonce))
}

func (s *Session) Group(queue uint32) *slotGroup {
	for _, g := range s.Slots {
		if g.Queue == queue {
			return g
		}
	}
	return nil
}

// dropLease ends a lease and frees its slot.
func (t *Tx) dropLease(s *Session, f record.Fence, l *Lease) {
	t.leaseOver(l)
	delete(s.leases, f)
	t.M.leases--
	l.over = true
	if l.stored {
		t.Del(record.KeyLease(s.ID, f))
	}
	t.freeSlot(s.Group(l.Queue))
	q := t.M.Names.Queues[l.Queue]
	q.Started--
	t.M.Names.TouchQueue(q)
	if p := t.M.parts[l.Part]; p != nil {
		p.leased--
		t.touchPartition(p)
	}
	t.gaveBack(q, l)
}

// fences lists a session's leases in the order of their fences.
func (s *Session) fences() []record.Fence {
	return slices.SortedFunc(maps.Keys(s.leases), record.Fence.Compare)
}
