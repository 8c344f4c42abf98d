package dispatch

import (
	"cmp"
	"slices"

	"github.com/fanfold/fanfold/fsm/internal/headcache"
	"github.com/fanfold/fanfold/fsm/internal/isolation"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// A suspect is a task that may have crashed its worker (worker/crash_isolation.go). It waits in a
// lane of its own for a trial, whose rules are in package isolation. This file chooses the hosts:
// any empty session may become one, and busy sessions are reserved until the hosts have a slot for
// every waiting suspect.
//
// A closed host takes no ordinary tasks, so that a crash can be blamed on its suspects. An open
// host runs suspects and ordinary tasks side by side.

// laneTrial is the bit of a lane kind that marks tasks waiting for a trial. No session offers such
// a lane, so ordinary matching skips it.
const laneTrial = 1 << 31

// Hosting reports whether the session takes no ordinary tasks because it is reserved for trials.
func (s *Session) Hosting() bool { return s.host.Closed() }

// OnTrial reports whether an attempt belongs to the trial that the session is running.
func (s *Session) OnTrial(f record.Fence) bool { return s.host.OnTrial(f) }

// Host returns the state of the session's trials.
func (s *Session) Host() isolation.Host { return s.host }

// SuspectCount returns the number of tasks that wait for a trial.
func (q *Queue) SuspectCount() (n uint64) {
	for _, c := range q.trialClasses() {
		n += c.suspects
	}
	return n
}

// trialClasses returns the classes of suspects, which laneTrial sorts last.
func (q *Queue) trialClasses() []*class {
	i, _ := slices.BinarySearchFunc(q.classes, uint32(laneTrial), func(c *class, kind uint32) int { return cmp.Compare(c.kind, kind) })
	return q.classes[i:]
}

// usedSlots returns how many leases the session holds.
func (s *Session) usedSlots() (n uint32) {
	for _, g := range s.Slots {
		n += g.used
	}
	return n
}

// hasIdleSlot reports whether a task would start at once, even if the session is resting.
func (g *SlotGroup) hasIdleSlot() bool {
	if s := g.Session; s.Shared > 0 {
		return s.used < s.Shared
	}
	return g.idle() > 0
}

// mayHost reports whether the session could run the suspects of a class.
func (s *Session) mayHost(c *class) bool {
	return s.Live() && s.offersLane(c.kind&^laneTrial)
}

// OpenHosts makes the hosts of a queue take all waiting suspects, and ordinary tasks beside them.
func (d *Dispatcher) OpenHosts(queue uint32) {
	d.work.Visits += len(d.trialHosts)
	for _, s := range d.trialHosts {
		if s.host.Reserved && !s.host.Open() && s.Group(queue) != nil {
			s.host.OpenNow(d.state.NowMS)
			d.touchSession(s)
			d.lookAtQueuesOf(s)
		}
	}
}

// markForTrials adds a queue to those that matchTrials examines.
func (d *Dispatcher) markForTrials(queue uint32) {
	if i, ok := slices.BinarySearch(d.trialQueues, queue); !ok {
		d.trialQueues = slices.Insert(d.trialQueues, i, queue)
	}
}

func (d *Dispatcher) addHost(s *Session) {
	if i, ok := slices.BinarySearchFunc(d.trialHosts, s.ID, func(o *Session, id uint64) int { return cmp.Compare(o.ID, id) }); !ok {
		d.trialHosts = slices.Insert(d.trialHosts, i, s)
	}
}

// matchTrials ends and starts trials. It runs before the ordinary dispatch of every entry while
// there are hosts or suspects, and depends on the stored state alone.
func (d *Dispatcher) matchTrials() {
	d.work.Visits += len(d.trialHosts)
	for _, s := range d.trialHosts {
		if s.host.Running() && d.trialIsOver(s) {
			s.host.EndTrial()
			d.touchSession(s)
		}
	}
	admits := d.state.Version >= meta.VersionWorkerLoss
	if admits {
		d.admitWork()
	}
	for _, id := range slices.Clone(d.trialQueues) {
		q, waits := d.names.Queues[id], false
		for _, c := range slices.Clone(q.trialClasses()) {
			switch {
			case q.Paused:
			case d.state.Version >= meta.VersionGroupTrials:
				d.startTrials(q, c)
			default:
				d.startSingleTrials(q, c)
			}
			l, _ := d.firstSuspect(c)
			waits = waits || l != nil
		}
		if !waits {
			d.trialQueues = slices.DeleteFunc(d.trialQueues, func(other uint32) bool { return other == id })
		}
	}
	d.trialHosts = slices.DeleteFunc(d.trialHosts, func(s *Session) bool {
		if s.host.Running() && !s.Away {
			d.wakeForTrials(s.host.UntilMS)
		}
		claimed := s.claimed
		s.claimed = 0 // it is not stored, so it must not outlast this call
		if claimed == 0 && s.host.Release() {
			d.touchSession(s)
			d.lookAtQueuesOf(s)
		}
		if at := s.host.AdmitAtMS(); admits && s.host.Closed() && at > d.state.NowMS {
			d.wakeForTrials(at)
		}
		return !s.host.Reserved && !s.host.Running()
	})
}

// trialIsOver reports whether the suspects on a host have ended or have run for long enough. A
// disconnected host has probably crashed, so it keeps its trial as evidence.
func (d *Dispatcher) trialIsOver(s *Session) bool {
	held, active := s.trialLeases()
	return !(s.Away && held) && (!active || d.state.NowMS >= s.host.UntilMS)
}

// trialLeases reports whether the running trial has any lease, and whether it has one that is not
// revoked.
func (s *Session) trialLeases() (held, active bool) {
	if !s.host.Isolating() {
		// Ranges may lie between the suspects, and Session.leases has those only after a restart.
		return s.usedSlots() > 0, s.usedSlots() > 0
	}
	if l := s.leases[s.host.Last()]; l != nil && !l.Revoked {
		return true, true
	}
	for f, l := range s.leases { // Order-independent: tests whether any lease matches.
		if s.host.OnTrial(f) {
			if !l.Revoked {
				return true, true
			}
			held = true
		}
	}
	return held, false
}

func (d *Dispatcher) lookAtQueuesOf(s *Session) {
	for _, g := range s.Slots {
		d.Look(d.names.Queues[g.Queue])
	}
}

func (d *Dispatcher) wakeForTrials(at int64) { d.trialWakeMS = meta.Earliest(d.trialWakeMS, at) }

// firstSuspect returns the task of a class that has waited longest. The lane is nil if the class is
// empty.
func (d *Dispatcher) firstSuspect(c *class) (from *Lane, head headcache.Item) {
	if i, ok := c.plain.first(d); ok {
		from, head = c.plain, i
	}
	if c.keyed != nil {
		if l, ok := c.byHead.Min(); ok && (from == nil || headcache.Less(l.head, head)) {
			from, head = l, l.head
		}
	}
	return from, head
}

// nextTrial is the first suspect of a class.
type nextTrial struct {
	isolation.Suspect
	lane     *Lane
	head     headcache.Item
	blocked  bool  // a limit holds it back
	roomAtMS int64 // when a rate limit admits it
}

// nextSuspect returns the first suspect of a class. ok is false if no session should be kept idle
// for it now: the class is empty, the entry can make no more grants, or a rate limit holds the
// suspect back for longer than its trial would last.
func (d *Dispatcher) nextSuspect(q *Queue, c *class) (n nextTrial, ok bool) {
	n.lane, n.head = d.firstSuspect(c)
	if n.lane == nil {
		return n, false
	}
	if d.granter.AtGrantLimit() {
		d.grantsLeft = true
		for _, s := range d.trialHosts {
			s.claimed = max(s.claimed, 1)
		}
		return n, false
	}
	n.Suspect = d.granter.SuspectAt(n.lane, n.head)
	k := d.names.kindOfLane(c.kind)
	overall, perKey := d.overallLimits(q, k), d.partitionLimits(q, k, d.partitionName(n.lane.part.StoredID()))
	n.blocked, n.roomAtMS = overall.blocked || perKey.blocked, max(overall.until, perKey.until)
	if n.roomAtMS > d.state.NowMS+n.LengthMS { // too early to idle a worker: a rate limit ends much later
		d.wakeForTrials(n.roomAtMS - n.LengthMS)
		return n, false
	}
	return n, true
}

// startTrials grants the suspects of a class to the sessions that accept them, and reserves hosts
// for the rest.
func (d *Dispatcher) startTrials(q *Queue, c *class) {
	next, ok := d.nextSuspect(q, c)
	for i := 0; ok && !next.blocked && i < len(q.slotGroups); {
		d.work.Visits++
		g := q.slotGroups[i]
		s := g.Session
		// A host that is not closed also prefetches suspects, or ordinary tasks would always be ahead of them.
		hasRoom := g.hasIdleSlot() || ((s.host.Open() || s.host.Admits) && s.Shared == 0 && g.Free() > 0 && d.mayPrefetch(q))
		if !hasRoom || !s.host.Accepts(next.Suspect, d.state.NowMS, s.usedSlots() == 0) || !s.mayHost(c) {
			i++
			continue
		}
		wasOpen := s.host.Open()
		s.host.Take(next.Suspect, d.state.NowMS, d.granter.UpcomingFence())
		d.addHost(s)
		d.touchSession(s)
		if s.host.Open() && !wasOpen {
			d.lookAtQueuesOf(s)
		}
		d.granter.Grant(next.lane, next.head, g)
		next, ok = d.nextSuspect(q, c)
	}
	switch {
	case ok && next.blocked:
		d.reserveHosts(q, c, next, 1)
	case ok:
		d.reserveHosts(q, c, next, c.suspects)
	}
}

// reserveHosts claims n slots for the suspects of a class: first on the hosts that are closest to
// opening, then on the least loaded of the other sessions.
func (d *Dispatcher) reserveHosts(q *Queue, c *class, next nextTrial, n uint64) {
	claim := func(reserved bool, order func(*Session) int64) {
		var groups []*SlotGroup
		d.work.Visits += len(q.slotGroups)
		for _, g := range q.slotGroups {
			if g.Session.host.Reserved == reserved && g.Session.mayHost(c) {
				groups = append(groups, g)
			}
		}
		slices.SortStableFunc(groups, func(x, y *SlotGroup) int { return cmp.Compare(order(x.Session), order(y.Session)) })
		for i := 0; i < len(groups) && n > 0; i++ {
			n -= d.claimSlots(groups[i], next, n)
		}
	}
	claim(true, func(s *Session) int64 { return s.host.OpenAtMS() })
	if n > 0 {
		claim(false, func(s *Session) int64 { return int64(s.usedSlots()) })
	}
	if next.roomAtMS > d.state.NowMS {
		d.wakeForTrials(next.roomAtMS)
	}
}

// claimSlots reserves a session, and returns how many of n suspects it will have slots for.
func (d *Dispatcher) claimSlots(g *SlotGroup, next nextTrial, n uint64) uint64 {
	s := g.Session
	if !s.host.Reserved {
		s.host.Reserve(d.state.NowMS)
		d.addHost(s)
		d.touchSession(s)
	}
	if s.host.Open() { // it has taken what it can, and those suspects may keep its slots for long
		s.claimed = max(s.claimed, 1)
		return 0
	}
	if at := s.host.SinceMS + next.LengthMS; at > d.state.NowMS {
		d.wakeForTrials(at)
	}
	slots := uint64(cmp.Or(s.Shared, g.Slots))
	if s.host.Admits { // ordinary tasks may keep its other slots for long
		slots = uint64(g.poolRank().Idle)
		if slots == 0 {
			s.claimed = max(s.claimed, 1)
		}
	}
	n = min(n, slots-min(slots, s.claimed))
	s.claimed += n
	return n
}
