package kernel

import (
	"fmt"

	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meter"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/worker"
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
)

// begin starts the changes that the next commit writes.
func (m *Machine) begin() {
	if m.Tx != nil {
		return
	}
	m.featureTx = &Tx{M: m}
	m.BeginTx(&m.featureTx.Tx)
	m.batchScale = min(1+m.LeaseCount()/leasesPerScale, maxScale)
	m.SetTx(worker.Granter{Tx: m.Tx}, m.Tx)
	m.uncommitted.Store(true)
}

// commit writes the buffered changes and the applied index, and makes them visible to readers.
func (m *Machine) commit() {
	t := m.Tx
	m.Did = meter.Work{}
	t.Flush()
	if t.Result != nil && !t.ResultReturned {
		t.Result.Work.Add(m.Did)
	}
	m.Writes.SetLast(record.KeyState(), m.State.Encode())
	record.Must(m.Store.Commit(&m.Writes))
	if f := m.feed.Load(); f != nil {
		f.note(t)
	}
	m.TrimJobs(t)
	m.activity.observe(t.Jobs)
	m.EndTx(2 * maxScale * batchChanges)
	m.uncommitted.Store(false)
	m.publish()
	if m.Opts.CheckInvariants {
		if err := m.checkInvariants(); err != nil {
			panic(fmt.Sprintf("fsm: after index %d: %v", m.State.Index, err))
		}
	}
}

// bufferFull reports whether the changes are n times what is worth a batch.
func (m *Machine) bufferFull(n int) bool {
	t := m.Tx
	n *= m.batchScale
	if len(t.Journal) >= n*journalEntries || t.JournalBytes >= n*journalBytes {
		return true
	}
	return t.PendingKeys() >= n*batchChanges || t.M.Writes.Bytes() >= n*batchBytes
}

// worthEarlyCommit reports whether the changes are worth a batch for the sake of other namespaces.
func worthEarlyCommit(t *txn.Tx, active *namespaceActivity) bool {
	entries := int(t.M.State.Index - t.BaseIndex)
	if active.batches == 0 || entries < sharedEntries || t.PendingKeys() > entries*maxSharedChanges {
		return false
	}
	return t.PendingKeys() >= batchChanges/sharedDivisor || t.M.Writes.Bytes() >= batchBytes/sharedDivisor
}

// namespaceActivity tracks whether recent commits had jobs of several namespaces.
type namespaceActivity struct {
	last    string
	batches int // commits for which that still counts
}

func (s *namespaceActivity) observe(jobs []*job.Job) {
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
	full := m.bufferFull(1) || worthEarlyCommit(m.Tx, &m.activity)
	switch {
	case m.Opts.CheckInvariants || m.bufferFull(maxBatches) || m.Opts.OnFull == nil && full:
		m.commit()
		return
	case full:
		m.Opts.OnFull()
	}
	m.Tx.ResultReturned = true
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
	if m.Tx != nil {
		m.commit()
	}
	return nil
}
