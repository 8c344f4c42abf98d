package dispatch

import (
	"cmp"
	"slices"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/isolation"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/workerrank"
)

const (
	MaxSlots = 10_000 // the most slots of a session, over all its queues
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
	Draining  bool   // the session gets no more tasks
	Away      bool   // the worker is disconnected; see SetConnected
	Nonce     []byte // identifies a repeated OpenSession
	Key       uint64 // the secret by which its worker names it; 0 if it was opened before VersionSessionKeys
	Version   string // the version of its tasks; "" if it declared none

	// SilentSinceMS is set while the session is Away, from VersionSilence on. The time since then
	// is how long the worker has been silent, not counting periods without a serving leader.
	SilentSinceMS int64

	// DrainedMS is when the worker announced its shutdown, from VersionWorkerLoss on.
	DrainedMS int64
	// Stopped means that the drain is over, and the session remains for tasks that must not overlap.
	Stopped bool
	// Failures has an element for each kind of task whose latest attempt has failed here, in ascending
	// order of kinds.
	Failures []Failures

	Announced      bool  // the worker has sent an Announce command
	isolate        bool  // if it is lost, its tasks become suspects
	disconnectedMS int64 // when it disconnected; set only with isolate
	host           isolation.Host
	claimed        uint64 // during matchTrials: its slots that waiting suspects need

	Shared uint32 // slots that all its queues share; 0 = each queue has its own
	Strict bool   // with Shared: always serve the queue with the greatest weight first
	Pass   uint64 // with Shared and not Strict: the virtual time of stride scheduling

	Slots   []*SlotGroup // in the order of the worker's list
	used    uint32       // with Shared: its leases, including revoked ones
	dirty   bool
	counted bool // as live, in the health of its pools
	listed  bool // temporary mark of markedSharedPools
	kindIDs map[uint32]bool
	types   map[uint32]string // fingerprints, by kind
	names   *Registry
	leases  map[record.Fence]*Lease
}

// Group returns the session's slots in a queue, or nil if it does not serve the queue.
func (s *Session) Group(queue uint32) *SlotGroup {
	for _, g := range s.Slots {
		if g.Queue == queue {
			return g
		}
	}
	return nil
}

// Live reports whether the worker is connected and not shutting down.
func (s *Session) Live() bool { return !s.Draining && !s.Away }

// Resting reports whether the session is excluded from ordinary grants.
func (s *Session) Resting() bool { return !s.Live() || s.host.Closed() }

// OffersKind reports whether the worker has registered a task kind, regardless of version.
func (s *Session) OffersKind(kind uint32) bool { return s.kindIDs[kind] }

// TypesOf returns the fingerprint of the worker's Go types for a task kind, or "" if it has none.
func (s *Session) TypesOf(kind uint32) string { return s.types[kind] }

// RulesLabel is the label by which a Go worker says that it knows job.Step.V12Rules. Unlike a field
// of its own, a label is also stored for a session that was opened before the upgrade.
const RulesLabel = "fanfold.rules"

// HasOlderSDK reports whether the worker has a Go SDK that lacks those rules. Only Go workers give
// the types of their tasks.
func (s *Session) HasOlderSDK() bool {
	return len(s.Kinds) > 0 && s.Kinds[0].Types != "" && s.Labels[RulesLabel] == ""
}

// SetAnnounced records that the worker has announced itself, and whether it wants crash isolation.
func (s *Session) SetAnnounced(isolate bool) { s.Announced, s.isolate = true, isolate }

// Isolates reports whether the tasks of the session become suspects if it is lost.
func (s *Session) Isolates() bool { return s.isolate }

// LostAtMS estimates when the worker of a lost session died: when its connection ended, or else
// now.
func (s *Session) LostAtMS(now int64) int64 {
	if s.Away && s.disconnectedMS > 0 {
		return s.disconnectedMS
	}
	return now
}

// SilenceMS returns how much of the session's TTL has passed at the time of an entry.
func (s *Session) SilenceMS(now int64) int64 {
	if s.SilentSinceMS == 0 {
		return 0
	}
	return max(0, now-s.SilentSinceMS)
}

// SlotGroup is a session's capacity in one queue.
type SlotGroup struct {
	Session *Session
	Queue   uint32
	Slots   uint32 // the number of slots or, with Session.Shared, the queue's weight
	// Prefetch is how many leases the session may hold beyond its slots, for tasks that are shorter
	// than a round trip to the leader. It is 0 with shared slots.
	Prefetch uint32
	Pass     uint64 // the queue's virtual time in stride scheduling; the lowest is served next
	used     uint32 // leases, including revoked ones, which still occupy the worker
	member   workerrank.Member[*SlotGroup]
}

// Free returns how many more leases the slot group may get, including prefetched ones.
func (g *SlotGroup) Free() uint32 {
	if g.Session.Resting() || g.used >= g.Slots+g.Prefetch {
		return 0
	}
	return g.Slots + g.Prefetch - g.used
}

// idle returns the number of unused slots, in which a task would start at once.
func (g *SlotGroup) idle() uint32 { return g.Slots - min(g.Slots, g.used) }

// Session returns an open session, or nil.
func (d *Dispatcher) Session(id uint64) *Session { return d.sessions[id] }

// SessionByNonce returns the open session that was opened with a nonce, or nil.
func (d *Dispatcher) SessionByNonce(nonce []byte) *Session {
	return d.sessions[d.nonces[string(nonce)]]
}

// SessionsAfter returns the open sessions with an ID above id, in ascending order.
func (d *Dispatcher) SessionsAfter(id uint64) (all []*Session) {
	for _, s := range d.sessions { // Order-independent: sorted below.
		if s.ID > id {
			all = append(all, s)
		}
	}
	slices.SortFunc(all, func(x, y *Session) int { return cmp.Compare(x.ID, y.ID) })
	return all
}

// Serves reports whether a session takes tasks from a queue.
func (d *Dispatcher) Serves(s *Session, queue string) bool {
	id, ok := d.names.QueueIDs[[2]string{s.Namespace, queue}]
	return ok && s.Group(id) != nil
}

// Offered reports whether an open session takes a kind of task from a queue.
func (d *Dispatcher) Offered(k *Kind, queue string) bool {
	id, ok := d.names.QueueIDs[[2]string{k.Namespace, queue}]
	return ok && slices.ContainsFunc(d.names.Queues[id].slotGroups, func(g *SlotGroup) bool { return g.Session.kindIDs[k.ID] })
}

// AddSession creates the session that a valid command describes. The caller stores it with
// SaveSession.
func (d *Dispatcher) AddSession(c *fsmpb.OpenSession) *Session {
	d.state.NextSession++
	s := &Session{
		ID: d.state.NextSession, Namespace: c.Namespace, Worker: c.Worker, Kinds: c.Kinds, Labels: c.Labels,
		OpenedMS: d.state.NowMS, TtlMS: c.TtlMs, Nonce: c.Nonce, Shared: c.Slots, Strict: c.Strict && c.Slots > 0,
		Version: c.Version, Key: c.Key,
	}
	for _, q := range c.Queues {
		queue := d.names.EnsureQueue(c.Namespace, q.Queue)
		d.names.UseQueue(queue)
		s.Slots = append(s.Slots, &SlotGroup{Session: s, Queue: queue.ID, Slots: q.Slots})
	}
	d.attach(s)
	return s
}

// attach adds a new or loaded session to the in-memory indexes, and marks its queues for the next
// dispatch.
func (d *Dispatcher) attach(s *Session) {
	s.kindIDs = make(map[uint32]bool, len(s.Kinds))
	s.types = make(map[uint32]string, len(s.Kinds))
	s.leases = make(map[record.Fence]*Lease)
	s.names = d.names
	for _, k := range s.Kinds {
		kd := d.names.EnsureKind(s.Namespace, k.Name)
		kd.sessions++
		if s.HasOlderSDK() {
			kd.older++
		}
		s.kindIDs[kd.ID] = true
		s.types[kd.ID] = k.Types
	}
	for _, g := range s.Slots {
		q := d.names.Queues[g.Queue]
		q.slotGroups = append(q.slotGroups, g) // stays sorted, because session IDs only grow
		d.Look(q)
	}
	d.joinPools(s)
	if s.host.Reserved || s.host.Running() {
		d.addHost(s)
	}
	d.epoch++
	d.sessions[s.ID] = s
	d.nonces[string(s.Nonce)] = s.ID
}

// RemoveSession deletes a session and its record. Precondition: it holds no leases.
func (d *Dispatcher) RemoveSession(s *Session) {
	d.records.Del(record.KeySession(s.ID))
	for _, k := range s.Kinds {
		kd := d.names.EnsureKind(s.Namespace, k.Name)
		kd.sessions--
		if s.HasOlderSDK() {
			kd.older--
		}
	}
	for _, g := range s.Slots {
		q := d.names.Queues[g.Queue]
		i, _ := slices.BinarySearchFunc(q.slotGroups, s.ID, func(g *SlotGroup, id uint64) int { return cmp.Compare(g.Session.ID, id) })
		q.slotGroups = slices.Delete(q.slotGroups, i, i+1)
	}
	d.leavePools(s)
	d.trialHosts = slices.DeleteFunc(d.trialHosts, func(x *Session) bool { return x == s })
	d.epoch++
	delete(d.sessions, s.ID)
	delete(d.nonces, string(s.Nonce))
}

// DrainSession stops all further grants to a session.
func (d *Dispatcher) DrainSession(s *Session) {
	if !s.Draining && d.state.Version >= meta.VersionWorkerLoss {
		s.DrainedMS = d.state.NowMS
	}
	s.Draining = true
	d.SaveSession(s)
}

// SetConnected stops grants to a session whose connection has ended, or resumes them. It also sets
// SilentSinceMS.
func (d *Dispatcher) SetConnected(s *Session, connected bool, silentSinceMS int64) {
	if s.Away != connected && s.SilentSinceMS == silentSinceMS {
		return
	}
	if connected {
		s.disconnectedMS = 0
	} else if !s.Away && s.isolate {
		s.disconnectedMS = d.state.NowMS
	}
	s.Away, s.SilentSinceMS = !connected, silentSinceMS
	d.SaveSession(s)
	d.work.Visits += len(s.Slots)
	for _, g := range s.Slots {
		if q := d.names.Queues[g.Queue]; connected && q.Pending > 0 {
			d.Look(q)
		}
	}
}

// SetPrefetch sets how many leases a slot group may hold beyond its slots.
func (d *Dispatcher) SetPrefetch(g *SlotGroup, tasks uint32) {
	if g.Prefetch != tasks {
		g.Prefetch = tasks
		d.Look(d.names.Queues[g.Queue])
		d.SaveSession(g.Session)
	}
}

// SetSlots sets the slots of a group, or those that its session's queues share, as far as MaxSlots allows.
// Lowering them revokes nothing.
func (d *Dispatcher) SetSlots(g *SlotGroup, slots uint32) {
	s := g.Session
	var total uint32
	d.work.Visits += len(s.Slots)
	for _, other := range s.Slots {
		total += other.Slots + other.Prefetch
		d.Look(d.names.Queues[other.Queue])
	}
	if s.Shared > 0 {
		s.Shared = min(slots, MaxSlots)
	} else {
		g.Slots = min(slots, g.Slots+MaxSlots-min(total, MaxSlots))
	}
	d.SaveSession(s)
}

// SaveSession writes the record of a session that has changed.
func (d *Dispatcher) SaveSession(s *Session) {
	s.updateRanks()
	d.records.Set(record.KeySession(s.ID), s.Encode())
}

// touchSession is SaveSession with the write deferred to the end of the entry.
func (d *Dispatcher) touchSession(s *Session) {
	s.updateRanks()
	if !s.dirty {
		s.dirty = true
		d.dirtySessions = append(d.dirtySessions, s)
	}
}

// flushSessions writes the sessions that were marked in this entry.
func (d *Dispatcher) flushSessions() {
	for _, s := range d.dirtySessions {
		s.dirty = false
		if d.sessions[s.ID] == s {
			d.records.Set(record.KeySession(s.ID), s.Encode())
		}
	}
	d.dirtySessions = d.dirtySessions[:0]
}

// Runs reports whether the session offers a kind of task.
func (s *Session) Runs(kind uint32) bool { return s.kindIDs[kind] }

// NewestWorker returns the highest ID of an open session that takes a kind of task from a queue, or
// 0, and how many sessions it has examined. The task is pinned to version, unless that is "".
func (d *Dispatcher) NewestWorker(queue, kind uint32, version string) (id uint64, examined int) {
	all := d.names.Queues[queue].slotGroups
	for _, g := range all {
		if s := g.Session; s.ID > id && s.Live() && s.Runs(kind) && (version == "" || s.Version == version) {
			id = s.ID
		}
	}
	return id, len(all)
}
