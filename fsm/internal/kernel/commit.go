package kernel

import (
	"fmt"
	"sync"

	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/nodestats"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/store"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/worker"
)

// Apply buffers its writes until they fill a batch or another goroutine wants to read. Nothing can
// be lost, because the Raft log keeps every entry since the last flush.
//
// Committing after each call would write every lease and delete it again, and would write a job's
// record at each step. With the buffer, a chain of steps that takes milliseconds is mostly written
// once, at its end. In return, a reader must first commit the buffer (Settle), and may have to wait
// for a running Apply.

const (
	// batchChanges and batchBytes are the base size of a batch: a buffer with this many keys or
	// bytes is committed.
	batchChanges = 4000
	batchBytes   = 1 << 20
	// maxBatches is how many batches may accumulate while Apply waits for Options.OnFull to commit
	// them. After that, Apply commits them itself.
	maxBatches = 4
	// A batch grows by its base size for every leasesPerScale leases, up to maxScale times that
	// size. The reason is that each commit writes the running tasks and a later one deletes them:
	// with 2,000 slots, that was four fifths of all keys written.
	leasesPerScale = 500
	maxScale       = 4
	// While several namespaces are active, batches are smaller, because each namespace waits for
	// the commits of the others: 1/sharedDivisor of the base size is committed once it spans
	// sharedEntries entries. This lasts for sharedBatches commits after the last change of
	// namespace.
	sharedDivisor, sharedEntries, sharedBatches = 16, 4, 64
	// maxSharedChanges is the mean number of keys for each entry above which those smaller batches
	// are not used, because they would only cost throughput.
	maxSharedChanges = 300
)

// begin starts a transaction, unless one is open.
func (m *Machine) begin() {
	if m.Tx != nil {
		return
	}
	m.BeginTx()
	m.batchScale = min(1+m.LeaseCount()/leasesPerScale, maxScale)
	m.SetTx(worker.Granter{Tx: m.Tx}, m.Tx)
	m.uncommitted.Store(true)
}

// commit writes the buffered changes and the applied index.
func (m *Machine) commit() {
	record.Must(m.beginCommit().Finish())
	if m.isCheckDue() {
		if err := m.checkInvariants(); err != nil {
			panic(fmt.Sprintf("fsm: after index %d: %v", m.State.Index, err))
		}
	}
}

// maxCheckedIdleEntries is how many entries without a command are checked in a row under virtual time.
const maxCheckedIdleEntries = 32

// isCheckDue reports whether to check the invariants. A virtual year can have an entry for each hour,
// in which a finished child job finds that its parent still needs it, and checking them all takes a
// minute. The check after the next command covers what they have done.
func (m *Machine) isCheckDue() bool {
	return m.Opts.CheckInvariants && (!m.Opts.Still || m.idleEntries <= maxCheckedIdleEntries)
}

// beginCommit ends the transaction and makes its changes visible to readers. The caller must finish
// the write, for which it does not need m.applying.
func (m *Machine) beginCommit() *store.Write {
	t := m.Tx
	m.EntryWork = nodestats.Work{}
	t.Flush()
	if t.Result != nil && !t.ResultReturned {
		t.Result.Work.Add(m.EntryWork)
	}
	m.Writes.SetLast(record.KeyState(), m.State.Encode())
	write, err := m.Store.BeginCommit(&m.Writes)
	record.Must(err)
	m.RememberWrites()
	if f := m.feed.Load(); f != nil {
		f.addCommitted(t)
	}
	m.TrimJobs(t)
	m.activity.observe(t.Jobs)
	m.EndTx(2 * maxScale * batchChanges)
	m.uncommitted.Store(false)
	m.publish()
	return write
}

// bufferFull reports whether the open transaction, or its journal, has the size of n batches.
func (m *Machine) bufferFull(n int) bool {
	t := m.Tx
	n *= m.batchScale
	if len(t.Journal) >= n*journalEntries || t.JournalBytes >= n*journalBytes {
		return true
	}
	return t.PendingKeys() >= n*batchChanges || t.Env.Writes.Bytes() >= n*batchBytes
}

// worthEarlyCommit reports whether to commit a small batch because several namespaces are active.
func worthEarlyCommit(t *txn.Tx, active *namespaceActivity) bool {
	entries := int(t.Env.State.Index - t.BaseIndex)
	if active.batches == 0 || entries < sharedEntries || t.PendingKeys() > entries*maxSharedChanges {
		return false
	}
	return t.PendingKeys() >= batchChanges/sharedDivisor || t.Env.Writes.Bytes() >= batchBytes/sharedDivisor
}

// namespaceActivity tracks whether recent commits had jobs of several namespaces.
type namespaceActivity struct {
	last    string
	batches int // remaining commits for which several namespaces count as active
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

// endApply ends a call of Apply and publishes the applied index. If the buffer is full, it commits
// it, or asks Options.OnFull to have that done while the results are delivered.
func (m *Machine) endApply() {
	full := m.bufferFull(1) || worthEarlyCommit(m.Tx, &m.activity)
	switch {
	case m.isCheckDue() || m.bufferFull(maxBatches) || (m.Opts.OnFull == nil && full):
		m.commit()
		return
	case full:
		m.Opts.OnFull()
	}
	m.Tx.ResultReturned = true
	m.publish()
}

// Settle commits the buffered changes, so that a later read of the store sees every applied entry.
// It may run concurrently with any method but Close.
func (m *Machine) Settle() {
	if err := m.commitPending(); err != nil { // fatal, because reads could miss acknowledged writes
		m.Opts.OnFatal(ExitCode(err), fmt.Sprintf("write the state: %v", err))
	}
}

// commitPending is Settle for callers that can return an error.
func (m *Machine) commitPending() error {
	if !m.uncommitted.Load() {
		return nil
	}
	// Apply can continue during this wait, but not during the one in beginCommit.
	if err := m.Store.AwaitCommit(); err != nil {
		return err
	}
	m.applying.Lock()
	unlock := sync.OnceFunc(m.applying.Unlock)
	defer unlock()
	write, err := m.beginPending()
	if unlock(); write == nil {
		return err
	}
	return write.Finish()
}

// beginPending calls beginCommit if a transaction is open. The caller holds m.applying.
func (m *Machine) beginPending() (write *store.Write, err error) {
	if m.broken != nil || m.Tx == nil {
		return nil, m.broken
	}
	defer func() { m.broken = err }()
	defer record.Catch(&err)
	return m.beginCommit(), nil
}
