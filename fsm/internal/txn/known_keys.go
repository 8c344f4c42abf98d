package txn

import (
	"bytes"
	"fmt"

	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// A lookup in Pebble costs several microseconds, which is a large part of a short job. Two kinds of
// lookups are frequent enough to be answered from memory. Like any cache, that must not change what a
// read returns; Options.CheckInvariants compares each answer with the store.
//
//   - The record of a unique key is read when its job is submitted and when it ends. Its place in
//     the store is random.
//   - A durable function has no journal when it starts, and usually no signals when it ends.
//
// recent_data.go adds the records that a function's calls read repeatedly.

// maxKnownUniqueKeys limits knownKeys.unique, to about 8 MB.
const maxKnownUniqueKeys = 1 << 16

// maxKnownUniqueBytes is the largest record in knownKeys.unique.
const maxKnownUniqueBytes = 64

// knownKeys holds the latest values of recently used unique keys. A nil value means that the key
// does not exist.
type knownKeys struct{ unique map[record.KeyHash][]byte }

// trackedParts has the bit of job.Job.EmptyParts for each part of a job's data, or 0.
var trackedParts = [256]uint8{record.PartJournal: 1, record.PartInbox: 2, record.PartSignal: 4, record.PartLink: 8}

// NoteNewFunction records that a job with a durable function has just been created, and has no data.
func NoteNewFunction(j *job.Job) { j.EmptyParts = 1<<8 - 1 }

// isUnderWay reports whether j is an unfinished function that has begun its journal, and has stayed in
// the cache since it was created.
func isUnderWay(j *job.Job) bool {
	return j.EmptyParts != 0 && j.EmptyParts&trackedParts[record.PartJournal] == 0 && !j.State.Ended()
}

// partOf returns the cached job and its bit of EmptyParts, if a key is in a tracked part of its data.
func (m *Env) partOf(key []byte) (*job.Job, uint8) {
	if key[0] != record.TagData || len(key) < 18 || trackedParts[key[17]] == 0 {
		return nil, 0
	}
	return m.Jobs[record.JobID(key[1:17])], trackedParts[key[17]]
}

// knownEmpty reports whether it is certain that no key in [low, high) exists.
func (m *Env) knownEmpty(low, high []byte) bool {
	j, part := m.partOf(low)
	if j == nil || j.EmptyParts&part == 0 || high == nil || bytes.Compare(high, record.PrefixEnd(low[:18])) > 0 {
		return false
	}
	if m.Opts.CheckInvariants {
		m.Disk.Scan(low, high, func(key, _ []byte) bool {
			m.checkKnown(key, nil)
			return true
		})
	}
	return true
}

// known returns the value of a key that is not in the write buffer, if memory has it.
func (m *Env) known(key []byte) (value []byte, ok bool) {
	if hash, is := uniqueHash(key); is {
		value, ok = m.knownKeys.unique[hash]
	} else if j, part := m.partOf(key); j != nil {
		ok = j.EmptyParts&part != 0
	}
	if !ok {
		value, ok = m.recentData.get(key)
	}
	if ok && m.Opts.CheckInvariants {
		m.checkKnown(key, value)
	}
	return value, ok
}

func (m *Env) checkKnown(key, value []byte) {
	if c := m.Writes.Find(key); (c != nil && c.Deleted) || m.Tx.isDropped(key) {
		return
	}
	if stored := m.Disk.Get(key); !bytes.Equal(stored, value) || (stored == nil) != (value == nil) {
		panic(fmt.Sprintf("fsm: key %x is %x in memory, and %x in the store", key, value, stored))
	}
}

// learn records the value that a key has been given or was found to have; nil if it does not exist.
func (m *Env) learn(key, value []byte) {
	hash, is := uniqueHash(key)
	switch k := &m.knownKeys; {
	case !is:
		if j, part := m.partOf(key); j != nil && value != nil {
			j.EmptyParts &^= part
		}
	case len(value) > maxKnownUniqueBytes:
		delete(k.unique, hash)
	default:
		if k.unique == nil || len(k.unique) >= m.Opts.Scaled(maxKnownUniqueKeys) {
			k.unique = make(map[record.KeyHash][]byte)
		}
		k.unique[hash] = value
	}
}

// forget is learn for a key that is deleted, and that is rarely read again.
func (m *Env) forget(key []byte) {
	if hash, is := uniqueHash(key); is {
		delete(m.knownKeys.unique, hash)
	}
}

func uniqueHash(key []byte) (hash record.KeyHash, ok bool) {
	if key[0] != record.TagUnique || len(key) != 1+len(hash) {
		return hash, false
	}
	return record.KeyHash(key[1:]), true
}
