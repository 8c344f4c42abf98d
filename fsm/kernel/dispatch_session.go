package kernel

import (
	"maps"
	"slices"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/record"
)

// Session is a worker's registration. All sessions and leases are in memory; slots limit their
// number.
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
	bound  uint32 // the number of its version, while jobs are pinned to it
	leases map[record.Fence]*Lease
}

// slotGroup is the slots that a session has in one queue.
type slotGroup struct {
	s     *Session
	Queue uint32
	Slots uint32 // shared: the weight
	// Prefetch is how many leases the session may hold beyond its slots, for tasks that are shorter
	// than a round trip to the leader. It is 0 with shared slots.
	Prefetch uint32
	pass     uint64 // shared, not strict: when it is its turn
	used     uint32 // leases, revoked ones included: the worker is still busy with them
}

// free is how many more leases the session may get.
func (g *slotGroup) free() uint32 {
	if g.s.Resting() || g.used >= g.Slots+g.Prefetch {
		return 0
	}
	return g.Slots + g.Prefetch - g.used
}

// Resting reports whether a session is granted nothing, except in trials.
func (s *Session) Resting() bool { return s.Draining || s.Away || s.host.reserved }

// idle is how many of those would start at once.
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
	LimitMS   int64 // when the attempt times out; 0 = never
	PulseMS   int64 // the heartbeat timeout; 0 = none

	stored bool // Pebble has a record of it
	listed bool // in Tx.leases
	over   bool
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
	if extended || s.Away || s.Version != "" || slices.ContainsFunc(s.Slots, func(g *slotGroup) bool { return g.Prefetch > 0 }) { // optional fields, in the order of their introduction
		for _, g := range s.Slots {
			e.Uint(uint64(g.Prefetch))
		}
	}
	if extended || s.Away || s.Version != "" {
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
func (d *dispatcher) attach(s *Session) {
	s.kindID = make(map[uint32]bool, len(s.Kinds))
	s.leases = make(map[record.Fence]*Lease)
	s.bound = d.names.boundIDs[[2]string{s.Namespace, s.Version}]
	for _, k := range s.Kinds {
		kd := d.names.kind(s.Namespace, k.Name)
		kd.sessions++
		s.kindID[kd.ID] = true
	}
	for _, g := range s.Slots {
		q := d.names.Queues[g.Queue]
		q.slots = append(q.slots, g) // ids only grow
		d.Look(q)
	}
	if s.Shared > 0 {
		d.sharing = append(d.sharing, s) // ids only grow
	}
	if s.host.reserved {
		d.addHost(s)
	}
	d.epoch++
	d.sessions[s.ID] = s
	d.nonces[string(s.nonce)] = s.ID
}

// detach takes a session out of memory. Precondition: it holds no leases.
func (d *dispatcher) detach(s *Session) {
	for _, k := range s.Kinds {
		d.names.kind(s.Namespace, k.Name).sessions--
	}
	for _, g := range s.Slots {
		q := d.names.Queues[g.Queue]
		q.slots = slices.DeleteFunc(q.slots, func(x *slotGroup) bool { return x == g })
	}
	d.sharing = slices.DeleteFunc(d.sharing, func(x *Session) bool { return x == s })
	d.hosts = slices.DeleteFunc(d.hosts, func(x *Session) bool { return x == s })
	d.epoch++
	delete(d.sessions, s.ID)
	delete(d.nonces, string(s.nonce))
}

func (s *Session) Group(queue uint32) *slotGroup {
	for _, g := range s.Slots {
		if g.Queue == queue {
			return g
		}
	}
	return nil
}

// leased takes a slot for a new lease, and counts it for fairness and in the limits.
func (d *dispatcher) leased(g *slotGroup, f record.Fence, l *Lease, part *partition) {
	q := d.names.Queues[l.Queue]
	g.s.leases[f] = l
	d.leases++
	d.useSlot(g)
	q.Started++
	q.begun++
	d.names.TouchQueue(q)
	name := ""
	if part != nil {
		part.leased++
		name = part.Name
	}
	d.served(q, part)
	d.took(q, l.Kind, name)
}

// released is the inverse of leased.
func (d *dispatcher) released(s *Session, f record.Fence, l *Lease) {
	delete(s.leases, f)
	d.leases--
	d.freeSlot(s.Group(l.Queue))
	q := d.names.Queues[l.Queue]
	q.Started--
	d.names.TouchQueue(q)
	if p := d.parts[l.Part]; p != nil {
		p.leased--
		d.touchPartition(p)
	}
	d.gaveBack(q, l)
}

// fences lists a session's leases in the order of their fences.
func (s *Session) fences() []record.Fence {
	return slices.SortedFunc(maps.Keys(s.leases), record.Fence.Compare)
}
