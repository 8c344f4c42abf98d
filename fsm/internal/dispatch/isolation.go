package dispatch

import (
	"cmp"
	"slices"

	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/window"
	"github.com/fanfold/fanfold/fsm/record"
)

// A suspect is a task that may have crashed its worker (worker/crash_isolation.go), and a trial
// runs a suspect in isolation. The trial's host is a session that is granted no other tasks. The
// trial starts when the host is empty, or has started nothing for the length of the trial, so that
// any of its other tasks that crashes as quickly would already have done so. The trial ends when
// the suspect ends or has run for that length. The host then takes the next suspect, or returns to
// ordinary work.

// workersPerTrial limits concurrent trials to one for every four workers of a queue. One trial is
// always allowed.
const workersPerTrial = 4

const (

	// laneTrial is the bit of a lane kind that marks tasks waiting for a trial. No session offers
	// such a lane, so ordinary matching skips it.
	laneTrial = 1 << 31
)

// trialHost is the stored state of a session that is reserved for trials.
type trialHost struct {
	reserved bool
	sinceMS  int64        // nothing has been granted to it since this time
	trial    record.Fence // the suspect's fencing token; zero: no trial is running
	untilMS  int64        // the end of the trial
}

// Hosting reports whether the session is reserved for trials.
func (s *Session) Hosting() bool { return s.host.reserved }

// Trial returns the fencing token of the attempt that the session runs in isolation, or zero.
func (s *Session) Trial() record.Fence { return s.host.trial }

func (s *Session) onTrial() bool { return s.host.trial != record.Fence{} }

// usedSlots returns how many leases the session holds.
func (s *Session) usedSlots() (n uint32) {
	for _, g := range s.Slots {
		n += g.used
	}
	return n
}

// hasOneSlot reports whether the session runs one task at a time, so that a trial costs it nothing.
func (s *Session) hasOneSlot() bool {
	return s.Shared == 1 || s.Shared == 0 && len(s.Slots) == 1 && s.Slots[0].Slots == 1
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
	for _, s := range d.trialHosts {
		// A disconnected host has probably crashed, so keep its trial as evidence.
		if l := s.leases[s.host.trial]; !s.onTrial() || s.Away && l != nil {
			continue
		} else if l == nil || l.Revoked || d.state.NowMS >= s.host.untilMS {
			s.host.trial, s.host.untilMS = record.Fence{}, 0
			d.touchSession(s)
		}
	}
	var needed []*Session
	for _, id := range slices.Clone(d.trialQueues) {
		q, waits := d.names.Queues[id], false
		for _, c := range slices.Clone(q.classes) {
			if c.kind&laneTrial == 0 {
				continue
			}
			if !q.Paused {
				needed = d.startTrials(q, c, needed)
			}
			l, _ := d.firstSuspect(c)
			waits = waits || l != nil
		}
		if !waits {
			d.trialQueues = slices.DeleteFunc(d.trialQueues, func(other uint32) bool { return other == id })
		}
	}
	d.trialHosts = slices.DeleteFunc(d.trialHosts, func(s *Session) bool {
		if s.onTrial() && !s.Away {
			d.wakeForTrials(s.host.untilMS)
		}
		if s.onTrial() || slices.Contains(needed, s) {
			return false
		}
		s.host = trialHost{}
		d.touchSession(s)
		for _, g := range s.Slots {
			d.Look(d.names.Queues[g.Queue])
		}
		return true
	})
}

func (d *Dispatcher) wakeForTrials(at int64) { d.trialWakeMS = meta.Earliest(d.trialWakeMS, at) }

// firstSuspect returns the task of a class that has waited longest. The lane is nil if the class is
// empty.
func (d *Dispatcher) firstSuspect(c *class) (from *Lane, head window.Item) {
	if i, ok := c.plain.first(d); ok {
		from, head = c.plain, i
	}
	if c.keyed != nil {
		if l, ok := c.byPlace.Min(); ok && (from == nil || window.Less(l.head, head)) {
			from, head = l, l.head
		}
	}
	return from, head
}

// startTrials starts the trials of one class that can start now. If the next one has to wait for
// its host, it appends that host to needed.
func (d *Dispatcher) startTrials(q *Queue, c *class, needed []*Session) []*Session {
	for {
		l, head := d.firstSuspect(c)
		if l == nil {
			return needed
		}
		if d.granter.AtGrantLimit() {
			d.grantsLeft = true
			return append(needed, d.trialHosts...)
		}
		length := d.granter.TrialLengthMS(l, head)
		k := d.names.kindOfLane(c.kind)
		overall, perKey := d.overallLimits(q, k), d.partitionLimits(q, k, d.partitionName(l.part.StoredID()))
		roomAt := max(overall.until, perKey.until)
		if roomAt > d.state.NowMS+length { // too early to idle a worker: a rate limit ends much later
			d.wakeForTrials(roomAt - length)
			return needed
		}
		g, ready := d.chooseHost(q, c.kind&^laneTrial, length)
		if g == nil {
			return needed
		}
		s := g.Session
		if !s.host.reserved {
			s.host = trialHost{reserved: true, sinceMS: d.state.NowMS}
			d.addHost(s)
			d.touchSession(s)
		}
		if !ready || overall.blocked || perKey.blocked {
			if at := max(s.host.sinceMS+length, roomAt); !ready && at > d.state.NowMS {
				d.wakeForTrials(at)
			} else if roomAt > d.state.NowMS {
				d.wakeForTrials(roomAt)
			}
			return append(needed, s)
		}
		s.host = trialHost{reserved: true, sinceMS: d.state.NowMS, trial: d.granter.UpcomingFence(), untilMS: d.state.NowMS + length}
		d.touchSession(s)
		d.granter.Grant(l, head, g)
	}
}

// chooseHost picks the session for the next trial of a kind: one that is ready for it, or else one
// that is already reserved, or else the least loaded. It returns nil if no session may host another
// trial.
func (d *Dispatcher) chooseHost(q *Queue, kind uint32, lengthMS int64) (host *SlotGroup, ready bool) {
	d.work.Visits += len(q.slotGroups)
	workers, trials := 0, 0
	for _, g := range q.slotGroups {
		if s := g.Session; !s.Away && !s.Draining && !s.hasOneSlot() && s.offersLane(kind) {
			workers++
			if s.onTrial() {
				trials++
			}
		}
	}
	full := trials >= max(1, workers/workersPerTrial)
	for _, g := range q.slotGroups {
		s := g.Session
		if s.Away || s.Draining || s.onTrial() || !s.offersLane(kind) || full && !s.hasOneSlot() {
			continue
		}
		hasSlot := s.Shared == 0 && g.idle() > 0 || s.Shared > 0 && s.used < s.Shared
		if s.usedSlots() == 0 || s.host.reserved && hasSlot && d.state.NowMS >= s.host.sinceMS+lengthMS {
			return g, true
		}
		if host == nil || !host.Session.host.reserved && (s.host.reserved || s.usedSlots() < host.Session.usedSlots()) {
			host = g
		}
	}
	return host, false
}
