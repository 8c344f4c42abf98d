package kernel

import (
	"cmp"
	"slices"

	"github.com/fanfold/fanfold/fsm/record"
)

// A trial is the isolated run of a suspect (suspect.go). Its host is a session that takes no other
// tasks. The trial starts when the host is empty, or has started nothing for the trial's length, so
// that a task that crashes within that time would have done so. It is over when the suspect ends or
// has run for that long; the host then takes the next suspect, or returns to ordinary work.

// hostShare limits trials to one in so many of a queue's workers, but allows at least one.
const hostShare = 4

// hosting is the stored state of a session that is reserved for trials.
type hosting struct {
	reserved bool
	sinceMS  int64        // it has been granted nothing after this
	trial    record.Fence // zero: no trial is under way
	untilMS  int64        // the end of the trial
}

// Hosting reports whether the session is reserved for trials.
func (s *Session) Hosting() bool { return s.host.reserved }

func (s *Session) onTrial() bool { return s.host.trial != record.Fence{} }

// load is how many leases the session has.
func (s *Session) load() (n uint32) {
	for _, g := range s.Slots {
		n += g.used
	}
	return n
}

// solitary reports whether the session runs one task at a time, so that a trial costs it nothing.
func (s *Session) solitary() bool {
	return s.Shared == 1 || s.Shared == 0 && len(s.Slots) == 1 && s.Slots[0].Slots == 1
}

// noteTrials makes matchTrials look at a queue.
func (m *Machine) noteTrials(queue uint32) {
	if i, ok := slices.BinarySearch(m.trialQueues, queue); !ok {
		m.trialQueues = slices.Insert(m.trialQueues, i, queue)
	}
}

func (m *Machine) addHost(s *Session) {
	if i, ok := slices.BinarySearchFunc(m.hosts, s.ID, func(o *Session, id uint64) int { return cmp.Compare(o.ID, id) }); !ok {
		m.hosts = slices.Insert(m.hosts, i, s)
	}
}

// matchTrials ends and starts trials. It runs before the ordinary dispatch of every entry while
// there are hosts or suspects, and depends on the stored state alone.
func (t *Tx) matchTrials() {
	m := t.M
	for _, s := range m.hosts {
		// A host that is away has probably crashed, and its trial is the evidence.
		if l := s.leases[s.host.trial]; !s.onTrial() || s.Away && l != nil {
			continue
		} else if l == nil || l.Revoked || t.Now >= s.host.untilMS {
			s.host.trial, s.host.untilMS = record.Fence{}, 0
			t.touchSession(s)
		}
	}
	var needed []*Session
	for _, id := range slices.Clone(m.trialQueues) {
		q, waits := m.Names.Queues[id], false
		for _, c := range slices.Clone(q.classes) {
			if c.kind&laneTrial == 0 {
				continue
			}
			if !q.Paused {
				needed = t.startTrials(q, c, needed)
			}
			l, _ := t.firstSuspect(c)
			waits = waits || l != nil
		}
		if !waits {
			m.trialQueues = slices.DeleteFunc(m.trialQueues, func(other uint32) bool { return other == id })
		}
	}
	m.hosts = slices.DeleteFunc(m.hosts, func(s *Session) bool {
		if s.onTrial() && !s.Away {
			t.wakeForTrials(s.host.untilMS)
		}
		if s.onTrial() || slices.Contains(needed, s) {
			return false
		}
		s.host = hosting{}
		t.touchSession(s)
		for _, g := range s.Slots {
			m.Look(m.Names.Queues[g.Queue])
		}
		return true
	})
}

func (t *Tx) wakeForTrials(at int64) { t.trialWakeMS = sooner(t.trialWakeMS, at) }

// firstSuspect returns the task of a class that has waited longest; the lane is nil if none does.
func (t *Tx) firstSuspect(c *class) (from *lane, head item) {
	if i, ok := c.plain.first(t); ok {
		from, head = c.plain, i
	}
	if c.parts != nil {
		if l, ok := c.byPlace.Min(); ok && (from == nil || lessItem(l.head, head)) {
			from, head = l, l.head
		}
	}
	return from, head
}

// startTrials starts the trials of one class that can start now. If the next one has to wait for
// its host, it appends that host to needed.
func (t *Tx) startTrials(q *Queue, c *class, needed []*Session) []*Session {
	m := t.M
	for {
		l, head := t.firstSuspect(c)
		if l == nil {
			return needed
		}
		if t.grantedEnough() {
			t.Result.More = true
			return append(needed, m.hosts...)
		}
		j := t.enterGrant(l, head)
		length := t.Task(j, head.ref).suspicion.trialMS()
		t.op.site = site{}
		k := m.Names.kindAt(c.kind)
		whole, narrow := m.whole(q, k), m.narrow(q, k, m.partName(l.partID()))
		roomAt := max(whole.until, narrow.until)
		if roomAt > t.Now+length { // no worker has to stand idle for a rate limit yet
			t.wakeForTrials(roomAt - length)
			return needed
		}
		g, ready := t.chooseHost(q, c.kind&^laneTrial, length)
		if g == nil {
			return needed
		}
		s := g.s
		if !s.host.reserved {
			s.host = hosting{reserved: true, sinceMS: t.Now}
			m.addHost(s)
			t.touchSession(s)
		}
		if !ready || whole.yes || narrow.yes {
			if at := max(s.host.sinceMS+length, roomAt); !ready && at > t.Now {
				t.wakeForTrials(at)
			} else if roomAt > t.Now {
				t.wakeForTrials(roomAt)
			}
			return append(needed, s)
		}
		s.host = hosting{reserved: true, sinceMS: t.Now, trial: record.Fence{Index: t.Index, Pos: t.pos}, untilMS: t.Now + length}
		t.touchSession(s)
		t.grant(l, head, g)
	}
}

// chooseHost picks the session for the next trial of a kind: one that is ready for it, or else one
// that is reserved already, or else the least loaded. It returns nil if no more may host a trial.
func (t *Tx) chooseHost(q *Queue, kind uint32, lengthMS int64) (host *slotGroup, ready bool) {
	t.M.Did.Visits += len(q.slots)
	workers, trials := 0, 0
	for _, g := range q.slots {
		if s := g.s; !s.Away && !s.Draining && !s.solitary() && s.offers(kind) {
			if workers++; s.onTrial() {
				trials++
			}
		}
	}
	full := trials >= max(1, workers/hostShare)
	for _, g := range q.slots {
		s := g.s
		if s.Away || s.Draining || s.onTrial() || !s.offers(kind) || full && !s.solitary() {
			continue
		}
		hasSlot := s.Shared == 0 && g.idle() > 0 || s.Shared > 0 && s.used < s.Shared
		if s.load() == 0 || s.host.reserved && hasSlot && t.Now >= s.host.sinceMS+lengthMS {
			return g, true
		}
		if host == nil || !host.s.host.reserved && (s.host.reserved || s.load() < host.s.load()) {
			host = g
		}
	}
	return host, false
}
