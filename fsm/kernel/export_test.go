package kernel

import (
	"maps"
	"slices"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/store"
	"github.com/fanfold/fanfold/fsm/record"
)

// What the tests of whole machines see of the kernel's inside.

// ApplyCounted applies one entry, calls applied, writes what has changed, and tells how much that was.
func (m *Machine) ApplyCounted(e LogEntry, entry *fsmpb.Entry, applied func()) (r *Result, keys uint32, bytes int) {
	m.begin()
	r = m.apply(e, entry)
	applied()
	m.tx.flush()
	for _, c := range m.writes.Changes() {
		if c.NeedsWrite() {
			keys++
		}
	}
	before := m.store.CommittedBytes()
	record.Must(m.store.Commit(&m.writes))
	m.writes.Reset(0)
	bytes = int(m.store.CommittedBytes() - before)
	m.commit()
	return r, keys, bytes
}

// Behind reports whether something waits to be written.
func (m *Machine) Behind() bool { return m.uncommitted.Load() }

// FlushStore is Pebble's own flush, of what it has.
func (m *Machine) FlushStore() error { return m.store.Flush() }

// SetRaw writes a key past everything.
func (m *Machine) SetRaw(key, value []byte) error {
	var b store.Buffer
	b.SetLast(key, value)
	return m.store.Commit(&b)
}

// RawState is the key of the machine's own record.
func RawState() []byte { return record.KeyState() }

// WillWrite counts the keys that wait to be written, by their tags.
func (m *Machine) WillWrite() (all int, byTag map[byte]int) {
	byTag = make(map[byte]int)
	for _, c := range m.writes.Changes() {
		if c.NeedsWrite() {
			byTag[c.Key[0]]++
		}
	}
	return len(m.writes.Changes()), byTag
}

// BehindMost is how many keys Apply leaves at most.
const BehindMost = maxBatches * batchChanges

// Forget empties the caches, as after a weekend.
func (m *Machine) Forget() {
	m.Settle()
	clear(m.Jobs)
	m.jobOrder, m.caches = jobOrder{}, newCaches(&m.Opts)
}

// GrantInputCounted is GrantInput, and adds what it reads to w. No other reader may be active.
func (m *Machine) GrantInputCounted(g *Grant, w *Work) ([]byte, error) {
	m.Settle()
	m.reads.did = w
	defer func() { m.reads.did = nil }()
	doc, _, err := m.GrantInput(g, BlobMax)
	return doc, err
}

// Add adds the counts of o.
func (w *Work) Add(o Work) { w.add(o) }

// SessionIDs lists the live sessions.
func (m *Machine) SessionIDs() []uint64 { return slices.Sorted(maps.Keys(m.sessions)) }

// Held lists all leases.
func (m *Machine) Held() (held []Grant) {
	for _, s := range m.sessions {
		for f, l := range s.leases {
			held = append(held, Grant{Session: s.ID, Fence: f, Task: l.Ref})
		}
	}
	return held
}

// FreeShared frees a slot of the first session with shared ones as if it had been used for its nth queue, and tells how many queues match looks at
// then, and did before.
func (m *Machine) FreeShared(n int) (before, after int) {
	before = len(m.checks)
	m.freeSlot(m.sharing[0].Slots[n])
	return before, len(m.checks)
}

// Inside is how many read the store at the moment.
func (m *Machine) Inside() int64 { return m.Readers.Count() }

// Strings are all that the caches have kept of a job's submission.
func (m *Machine) Strings(id record.JobID) (namespaces, kinds []string, key string, options []byte, o *fsmpb.JobOptions) {
	j := m.Jobs[id]
	namespaces = append(namespaces, j.Namespace)
	for k := range m.plans.Keys() {
		namespaces = append(namespaces, k.namespace)
	}
	for _, q := range m.Names.Queues[1:] {
		namespaces = append(namespaces, q.Namespace)
	}
	for k := range m.Names.kindIDs {
		namespaces = append(namespaces, k[0])
		kinds = append(kinds, k[1])
	}
	return namespaces, kinds, j.Key, j.Raw, j.Opts
}

// ReadNewer reads a state of a later version.
func ReadNewer() (err error) {
	defer record.Catch(&err)
	decodeState((&State{version: Version + 1}).encode())
	return nil
}

// Current is the transaction of the entry that is being applied.
func (m *Machine) Current() *Tx { return m.tx }
