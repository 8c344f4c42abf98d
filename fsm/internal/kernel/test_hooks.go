package kernel

import (
	"slices"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/nodestats"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/store"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// This file exposes internals to the tests in package kernel_test, which drive whole machines.
// Nothing else may use them. As a test file, it would make Go compile all dependents of this package
// a second time.

// ApplyCounted applies one entry, calls applied, commits, and returns how many keys and bytes the
// entry has written.
func (m *Machine) ApplyCounted(e txn.LogEntry, entry *fsmpb.Entry, applied func()) (r *txn.Result, keys uint32, bytes int) {
	m.begin()
	r = m.apply(e, entry)
	applied()
	m.Tx.Flush()
	for _, c := range m.Writes.Changes() {
		if c.NeedsWrite() {
			keys++
		}
	}
	before := m.Store.CommittedBytes()
	record.Must(m.Store.Commit(&m.Writes))
	m.RememberWrites()
	m.Writes.Reset(0)
	bytes = int(m.Store.CommittedBytes() - before)
	m.commit()
	return r, keys, bytes
}

// Behind reports whether there may be uncommitted changes.
func (m *Machine) Behind() bool { return m.uncommitted.Load() }

// FlushStore flushes Pebble without committing the write buffer first.
func (m *Machine) FlushStore() error { return m.Store.Flush() }

// SetRaw writes a key directly to the store, bypassing the write buffer and the caches.
func (m *Machine) SetRaw(key, value []byte) error {
	var b store.Buffer
	b.SetLast(key, value)
	return m.Store.Commit(&b)
}

// RawState returns the key of the machine's own record, meta.State.
func RawState() []byte { return record.KeyState() }

// WillWrite returns the number of changes in the write buffer, and counts by key tag those that a
// commit would write.
func (m *Machine) WillWrite() (all int, byTag map[byte]int) {
	byTag = make(map[byte]int)
	for _, c := range m.Writes.Changes() {
		if c.NeedsWrite() {
			byTag[c.Key[0]]++
		}
	}
	return len(m.Writes.Changes()), byTag
}

// MaxBufferedChanges is the most keys that Apply leaves uncommitted, at the base batch size.
const MaxBufferedChanges = maxBatches * batchChanges

// Forget commits and empties the caches, so that the next entry runs cold.
func (m *Machine) Forget() {
	m.Settle()
	clear(m.Jobs)
	m.LargeJobs, m.Caches = job.LRU{}, txn.NewCaches(&m.Opts)
}

// GrantInputCounted is GrantInput, and adds what it reads to w. No other reader may be active.
func (m *Machine) GrantInputCounted(g *txn.Grant, w *nodestats.Work) ([]byte, error) {
	m.Settle()
	m.reads.Work = w
	defer func() { m.reads.Work = nil }()
	doc, _, err := m.GrantInput(g, job.MaxBlob)
	return doc, err
}

// SessionIDs lists the live sessions.
func (m *Machine) SessionIDs() (ids []uint64) {
	for _, s := range m.SessionsAfter(0) {
		ids = append(ids, s.ID)
	}
	return ids
}

// Held lists all leases.
func (m *Machine) Held() (held []txn.Grant) {
	for _, s := range m.SessionsAfter(0) {
		for _, f := range s.Fences() {
			held = append(held, txn.Grant{Session: s.ID, Fence: f, Task: s.Lease(f).Ref})
		}
	}
	return held
}

// FreeShared frees a slot of the first session with shared slots, as if its nth queue had used it.
// It returns the number of queues that are marked for dispatch before and after.
func (m *Machine) FreeShared(n int) (before, after int) {
	before = m.MarkedQueues()
	all := m.SessionsAfter(0)
	m.FreeSlot(all[slices.IndexFunc(all, func(s *dispatch.Session) bool { return s.Shared > 0 })].Slots[n])
	return before, m.MarkedQueues()
}

// Inside returns the number of active readers of the store.
func (m *Machine) Inside() int64 { return m.Readers.Count() }

// Strings returns the strings and options that memory retains from a job's submission.
func (m *Machine) Strings(id record.JobID) (namespaces, kinds []string, key string, options []byte, o *fsmpb.JobOptions) {
	j := m.Jobs[id]
	namespaces = append(namespaces, j.Namespace)
	for k := range m.Plans.Keys() {
		namespaces = append(namespaces, k.Namespace)
	}
	for _, q := range m.Names.Queues[1:] {
		namespaces = append(namespaces, q.Namespace)
	}
	// Order-independent: only tests call this.
	for k := range m.Names.KindIDs {
		namespaces = append(namespaces, k[0])
		kinds = append(kinds, k[1])
	}
	return namespaces, kinds, j.Key, j.Raw, j.Opts
}

// ReadNewer returns the error from decoding a state of a later cluster version.
func ReadNewer() (err error) {
	defer record.Catch(&err)
	meta.DecodeState((&meta.State{Version: meta.Version + 1}).Encode())
	return nil
}
