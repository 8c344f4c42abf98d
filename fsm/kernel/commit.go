package kernel

import (
	"fmt"
	"slices"

	"github.com/fanfold/fanfold/fsm/record"
)

// Apply buffers its writes until they are worth a batch or another goroutine wants to read. The Raft
// log has everything since the last flush, so nothing is at risk.
//
// A batch for each call would write every lease and delete it again, and write a job's record at
// each step. With the buffer, a chain that lives for milliseconds is mostly written once, at its
// end. In return a reader first commits the buffer (Settle), and may wait for the running Apply.

const (
	// batchChanges and batchBytes are the size of a buffer that is worth a commit.
	batchChanges = 4000
	batchBytes   = 1 << 20
	// maxBatches is how many such batches Apply leaves to OnFull before it commits by itself.
	maxBatches = 4
	// Batches grow by their base size for every leasesPerScale leases, up to maxScale times. Each
	// commit writes the running tasks and a later one deletes them: with 2,000 slots that was four
	// fifths of all keys.
	leasesPerScale = 500
	maxScale       = 4
	// While several namespaces are active, 1/sharedDivisor of a batch is committed once it spans
	// sharedEntries entries, because each namespace waits for the commits of the others. A namespace
	// counts as active for sharedBatches commits.
	sharedDivisor, sharedEntries, sharedBatches = 16, 4, 64
	// maxSharedChanges is the mean size of those entries above which small batches only cost speed.
	maxSharedChanges = 300
	// maxHeldTasks limits the running tasks whose records stay in memory: each commit visits them.
	maxHeldTasks = 1 << 12
)

// begin starts the changes that the next commit writes.
func (m *Machine) begin() {
	if m.tx != nil {
		return
	}
	if m.tasks == nil {
		m.tasks = make(map[record.TaskRef]*heldTask)
	}
	m.tx = &Tx{M: m, tasks: m.tasks, held: m.held, kept: len(m.held), worth: min(1+m.leases/leasesPerScale, maxScale)}
	m.tx.began = m.State.Index
	m.dispatcher.jobs, m.dispatcher.records = m.tx, m.tx
	m.uncommitted.Store(true)
}

// commit writes the buffered changes and the applied index, and makes them visible to readers.
func (m *Machine) commit() {
	t := m.tx
	m.Did = Work{}
	t.flush()
	if t.Result != nil && !t.returned {
		t.Result.Work.add(m.Did)
	}
	m.writes.SetLast(record.KeyState(), m.State.encode())
	record.Must(m.store.Commit(&m.writes))
	if f := m.feed.Load(); f != nil {
		f.note(t)
	}
	m.trimJobs(t)
	t.done()
	m.publish()
	if m.Opts.CheckInvariants {
		if err := m.compare(); err != nil {
			panic(fmt.Sprintf("fsm: after index %d: %v", m.State.Index, err))
		}
	}
}

// done ends the transaction. The records of running tasks stay in memory, since most are needed
// again.
func (t *Tx) done() {
	t.M.tenants.saw(t.Jobs)
	t.M.writes.Reset(2 * maxScale * batchChanges)
	running := t.held[:0]
	for _, h := range t.held {
		if h.gone || h.State != record.TaskStarted || len(running) == maxHeldTasks {
			delete(t.tasks, h.ref)
			continue
		}
		h.dirty, h.fresh = false, false
		running = append(running, h)
	}
	clear(t.held[len(running):])
	t.M.held = running
	if len(t.held) > 2*maxScale*batchChanges {
		t.M.held, t.M.tasks = slices.Clone(running), make(map[record.TaskRef]*heldTask, len(running))
		for _, h := range running {
			t.M.tasks[h.ref] = h
		}
	}
	for _, l := range t.leases {
		l.listed, l.stored = false, true
	}
	t.M.tx = nil
	t.M.uncommitted.Store(false)
}

// has reports whether the changes are n times what is worth a batch.
func (t *Tx) has(n int) bool {
	n *= t.worth
	if len(t.journal) >= n*journalEntries || t.journaled >= n*journalBytes {
		return true
	}
	return t.gathered() >= n*batchChanges || t.M.writes.Bytes() >= n*batchBytes
}

func (t *Tx) gathered() int {
	return len(t.M.writes.Changes()) + len(t.Jobs) + len(t.held) - t.kept + len(t.leases)
}

// hasShare reports whether the changes are worth a batch for the sake of other namespaces.
func (t *Tx) hasShare() bool {
	entries := int(t.M.State.Index - t.began)
	if t.M.tenants.batches == 0 || entries < sharedEntries || t.gathered() > entries*maxSharedChanges {
		return false
	}
	return t.gathered() >= batchChanges/sharedDivisor || t.M.writes.Bytes() >= batchBytes/sharedDivisor
}

// tenants tracks whether recent commits had jobs of several namespaces.
type tenants struct {
	last    string
	batches int // commits for which that still counts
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

// endCall commits a full buffer, or asks OnFull to do so while the results are delivered.
func (m *Machine) endCall() {
	switch full := m.tx.has(1) || m.tx.hasShare(); {
	case m.Opts.CheckInvariants || m.tx.has(maxBatches) || m.Opts.OnFull == nil && full:
		m.commit()
		return
	case full:
		m.Opts.OnFull()
	}
	m.tx.returned = true
	m.publish()
}

// Settle commits the buffered changes, so that a later read of the store sees every applied entry.
// It may run beside anything but Close.
func (m *Machine) Settle() {
	if err := m.commitPending(); err != nil { // the store may lack acknowledged writes
		m.Opts.OnFatal(ExitCode(err), fmt.Sprintf("write the state: %v", err))
	}
}

// commitPending is Settle for callers that can return an error.
func (m *Machine) commitPending() error {
	if !m.uncommitted.Load() {
		return nil
	}
	m.applying.Lock()
	defer m.applying.Unlock()
	return m.commitPendingLocked()
}

func (m *Machine) commitPendingLocked() (err error) {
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
