package txn

import (
	"bytes"

	"github.com/fanfold/fanfold/fsm/internal/record"
)

// A durable function reads the same few records for each of its calls: its journal's header, its
// input, the call's entry and link, and its compensation, which is usually absent. So does the expiry
// of each child. Looking them up in Pebble would be a fifth of a call's cost.

const (
	// recentDataBytes limits recentData. An element is counted as its value and recentDataOverhead.
	recentDataBytes    = 8 << 20
	recentDataOverhead = 96
	maxRecentValue     = 2 << 10
	// entryKeyBytes is the length of record.KeyEntry. It ends with the step and the entry's number.
	entryKeyBytes = 26
)

// recentData is a copy of some small records of job data, as the store has them. A nil value means
// that the store does not have the key. The write buffer takes precedence, and each commit brings
// the copy up to date.
type recentData struct {
	values map[recentKey][]byte
	stale  map[record.JobID]bool // jobs whose values a range tombstone may have deleted
	bytes  int                   // of all that was added since the copy was empty
}

// recentKey is a key without pointers, so that building one allocates nothing.
type recentKey struct {
	length uint8
	bytes  [31]byte
}

// recentKeyOf reports false for a key that recentData never has.
func recentKeyOf[K string | []byte](key K) (k recentKey, ok bool) {
	if key[0] != record.TagData || len(key) < 18 || len(key) > len(k.bytes) {
		return k, false
	}
	switch key[17] {
	case record.PartUndo, record.PartChild, record.PartInput, record.PartJournal:
		k.length = uint8(copy(k.bytes[:], key))
		return k, true
	}
	return k, false
}

func (k *recentKey) job() record.JobID { return record.JobID(k.bytes[1:17]) }

func (r *recentData) get(key []byte) (value []byte, ok bool) {
	if k, is := recentKeyOf(key); is && !r.stale[k.job()] {
		value, ok = r.values[k]
	}
	return value, ok
}

// reserveRecent makes room for an element. When the copy is full, it is cleared.
func (m *Env) reserveRecent(size int) {
	r := &m.recentData
	if r.values == nil {
		r.values, r.stale = make(map[recentKey][]byte), make(map[record.JobID]bool)
	}
	if r.bytes >= m.Opts.Scaled(recentDataBytes) {
		clear(r.values)
		clear(r.stale)
		r.bytes = 0
	}
	r.bytes += size + recentDataOverhead
}

// remember records what the store has under a key.
func (m *Env) remember(k recentKey, value []byte) {
	if len(value) > maxRecentValue {
		delete(m.recentData.values, k)
		return
	}
	m.reserveRecent(len(value))
	m.recentData.values[k] = bytes.Clone(value) // it may be a part of something large
}

// forgetPrefix notes a range tombstone, which never covers the data of more than one job.
func (m *Env) forgetPrefix(prefix []byte) {
	if prefix[0] == record.TagData {
		m.reserveRecent(0)
		m.recentData.stale[record.JobID(prefix[1:17])] = true
	}
}

// RememberWrites must be called whenever the write buffer is committed, before it is reset.
func (m *Env) RememberWrites() {
	for _, c := range m.Writes.Changes() {
		k, ok := recentKeyOf(c.Key)
		switch {
		case !ok:
		case c.Deleted || !m.isReadAgain(k):
			delete(m.recentData.values, k)
		default:
			m.remember(k, c.Value)
		}
	}
	for prefix := range m.Writes.DeletedPrefixes() {
		m.forgetPrefix(prefix)
	}
}

// isReadAgain leaves out the input of a job without a durable function, which is granted only once,
// and journal entries other than those of calls that have just started.
func (m *Env) isReadAgain(k recentKey) bool {
	switch part := k.bytes[17]; {
	case part == record.PartInput:
		j := m.Jobs[k.job()]
		return j != nil && j.EmptyParts != 0
	case part == record.PartJournal && k.length == entryKeyBytes:
		step, n := record.BigEndian.Uint32(k.bytes[18:]), record.BigEndian.Uint32(k.bytes[22:])
		return m.Writes.Find(record.KeyChild(record.TaskRef{Job: k.job(), Step: step, Shard: uint64(n)})) != nil
	}
	return true
}

// InMemory returns the value of a key of job data if that needs no lookup in the store, and otherwise
// nil. Replicas differ in that, so the entry's effect must not depend on it.
func (t *Tx) InMemory(key []byte) []byte {
	if c := t.Env.Writes.Find(key); c != nil {
		return c.Value
	}
	if t.isDropped(key) {
		return nil
	}
	value, _ := t.Env.known(key)
	return value
}
