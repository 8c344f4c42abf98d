package kernel

import (
	"fmt"
	"slices"

	"github.com/fanfold/fanfold/fsm/record"
)

// Apply writes behind: what it has changed stays in memory (Machine.tx), under all of its own reads, until it is worth a batch for Pebble or
// somebody else wants to read. The log has everything since the last flush, so nothing is at stake.
//
// The naive way, a batch for each call, writes a lease when it is given and removes it when it is over, and a job's record at each of its
// steps. Of a chain of ten steps that lives for some milliseconds, now mostly its end is written. The price: whoever reads while there is
// something to write writes it first (Settle), and may wait for the call of Apply that is under way.

const (
	// behindChanges is from how many changes, and records to be written, on they are written.
	behindChanges = 4000
	// behindBytes is the same for the bytes of changed values.
	behindBytes = 1 << 20
	// behindMost is how many times as much Apply leaves to whoever OnFull calls, before it writes by itself.
	behindMost = 4
	// behindLeases is how many leases double both bounds, and behindTimes how many times larger they become at most. What is under way
	// is written with each batch, and removed with a later one: of a map in 2,000 slots that was four keys of five.
	behindLeases = 500
	behindTimes  = 4
	// sharedPart is what part of the bounds is worth a batch while several namespaces work, once it has gathered over sharedEntries entries: each
	// waits for a batch that another has filled. sharedBatches is for how many batches that is remembered.
	sharedPart, sharedEntries, sharedBatches = 16, 4, 64
	// sharedSmall is how many changes those entries may have on average. With larger ones nobody gives way, and small batches only cost speed.
	sharedSmall = 300
	// heldMost bounds the records of running tasks that stay in memory: each batch looks at all of them.
	heldMost = 1 << 12
)

// begin starts the changes that the next commit writes.
func (m *Machine) begin() {
	if m.tx != nil {
		return
	}
	if m.changes == nil {
		m.changes, m.tasks = make(map[string]*change), make(map[record.TaskRef]*heldTask)
	}
	m.tx = &Tx{M: m, changes: m.changes, tasks: m.tasks, held: m.held, kept: len(m.held), worth: min(1+m.leases/behindLeases, behindTimes)}
	m.tx.began = m.State.Index
	m.behind.Store(true)
}

// done forgets what was written, but for the records of tasks that run. The maps are used again: to let them grow anew each time was a tenth of
// a submission.
func (t *Tx) done() {
	t.M.tenants.saw(t.Jobs)
	if len(t.changes) > 2*behindTimes*behindChanges { // one entry can change a great deal
		t.M.changes = make(map[string]*change)
	}
	clear(t.M.changes)
	running := t.held[:0]
	for _, h := range t.held {
		if h.gone || h.State != record.TaskStarted || len(running) == heldMost {
			delete(t.tasks, h.ref)
			continue
		}
		h.dirty, h.fresh = false, false
		running = append(running, h)
	}
	clear(t.held[len(running):])
	t.M.held = running
	if len(t.held) > 2*behindTimes*behindChanges {
		t.M.held, t.M.tasks = slices.Clone(running), make(map[record.TaskRef]*heldTask, len(running))
		for _, h := range running {
			t.M.tasks[h.ref] = h
		}
	}
	for _, l := range t.leases {
		l.listed, l.stored = false, true
	}
	t.M.tx = nil
	t.M.behind.Store(false)
}

// has reports whether the changes are n times what is worth a batch.
func (t *Tx) has(n int) bool {
	n *= t.worth
	if len(t.journal) >= n*journalEntries || t.journaled >= n*journalBytes {
		return true
	}
	return t.gathered() >= n*behindChanges || t.bytes >= n*behindBytes
}

func (t *Tx) gathered() int { return len(t.order) + len(t.Jobs) + len(t.held) - t.kept + len(t.leases) }

// hasShare reports whether the changes are worth a batch for the sake of other namespaces.
func (t *Tx) hasShare() bool {
	entries := int(t.M.State.Index - t.began)
	if t.M.tenants.batches == 0 || entries < sharedEntries || t.gathered() > entries*sharedSmall {
		return false
	}
	return t.gathered() >= behindChanges/sharedPart || t.bytes >= behindBytes/sharedPart
}

// tenants knows whether jobs of several namespaces were written lately.
type tenants struct {
	last    string
	batches int // for so many more
}

func (s *tenants) saw(jobs []*Job) {
	s.batches = max(0, s.batches-1)
	for _, j := range jobs {
		if j.Namespace != s.last && s.last != "" {
			s.batches = sharedBatches
		}
		s.last = j.Namespace
	}
}

// endCall writes what a call of Apply has left, or has it written beside the answers that it gives now.
func (m *Machine) endCall() {
	switch full := m.tx.has(1) || m.tx.hasShare(); {
	case m.Opts.CheckInvariants || m.tx.has(behindMost) || m.Opts.OnFull == nil && full:
		m.commit()
		return
	case full:
		m.Opts.OnFull()
	}
	m.tx.returned = true
	m.publish()
}

// Settle writes what Apply has left in memory: whoever reads from Pebble afterwards sees all that was applied before the call. It may run
// beside anything but Close; OnFull asks for it.
func (m *Machine) Settle() {
	if err := m.catchUp(); err != nil { // what was answered may be missing in the store: nobody must read it
		m.Opts.OnFatal(ExitCode(err), fmt.Sprintf("write the state: %v", err))
	}
}

// catchUp is Settle for those who can pass an error on.
func (m *Machine) catchUp() error {
	if !m.behind.Load() {
		return nil
	}
	m.applying.Lock()
	defer m.applying.Unlock()
	return m.catchUpLocked()
}

func (m *Machine) catchUpLocked() (err error) {
	if m.broken != nil {
		return m.broken
	}
	defer func() { m.broken = err }()
	defer record.Catch(&err)
	if m.tx != nil {
		m.commit()
	}
	return nil
}
