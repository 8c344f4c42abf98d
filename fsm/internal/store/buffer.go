package store

import (
	"iter"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/fsm/internal/btree"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// Buffer holds writes until Commit. The zero value is an empty buffer.
//
// When a writer reads its own writes, Pebble's indexed batch costs 30% more than this map. A key
// that is created and deleted within one buffer also never reaches Pebble.
type Buffer struct {
	changes map[string]*Change
	order   []*Change // by first write
	ranges  [][2][]byte
	bytes   int

	// Changes and their keys are carved from larger blocks. Allocated one by one, they would be a
	// fifth of all allocations.
	spare []Change
	keys  strings.Builder

	scans  int                // calls of Between
	sorted btree.Set[*Change] // nil until scans exceeds maxLinearScans
	nextUp int                // index in order of the first change that sorted lacks
	groups groupFilter        // of the keys that were set
}

// Change is the last write to a key.
type Change struct {
	Key      string
	Value    []byte
	Deleted  bool
	created  bool  // the store did not have the key
	position int32 // in Buffer.order
}

// NeedsWrite is false for a key that was created and deleted again, which needs no tombstone.
func (c *Change) NeedsWrite() bool { return !c.Deleted || !c.created }

// Changes returns the changes in the order of their first write.
func (b *Buffer) Changes() []*Change { return b.order }

// Bytes is the size of all values that were set, including overwritten ones.
func (b *Buffer) Bytes() int { return b.bytes }

// HasRanges reports whether DeletePrefix was called.
func (b *Buffer) HasRanges() bool { return len(b.ranges) > 0 }

// DeletedPrefixes yields the arguments of DeletePrefix.
func (b *Buffer) DeletedPrefixes() iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		for _, r := range b.ranges {
			if !yield(r[0]) {
				return
			}
		}
	}
}

// Find returns the change of a key, or nil.
func (b *Buffer) Find(key []byte) *Change { return b.changes[string(key)] }

// Value returns the buffered value of a key, or nil.
func (b *Buffer) Value(key []byte) []byte {
	if c := b.Find(key); c != nil {
		return c.Value
	}
	return nil
}

// Set writes a key. created promises that the store does not have it.
func (b *Buffer) Set(key, value []byte, created bool) {
	b.bytes += len(value)
	b.groups.add(key)
	if c := b.Find(key); c != nil {
		c.Value, c.Deleted = value, false
		return
	}
	c := b.insert(key)
	c.Value, c.created = value, created
}

// Delete deletes a key.
func (b *Buffer) Delete(key []byte) {
	c := b.Find(key)
	if c == nil {
		c = b.insert(key)
	}
	c.Value, c.Deleted = nil, true
}

// SetLast is a cheaper Set for just before Commit. It overrides earlier changes of the key, but
// Find does not return it.
func (b *Buffer) SetLast(key, value []byte) {
	b.groups.add(key)
	b.newChange(key).Value = value
}

// DeletePrefix deletes all keys with a prefix by one range tombstone. Afterwards Find reports such
// a key as deleted only if the buffer already had a change for it. visits measures the cost, as in
// Between.
func (b *Buffer) DeletePrefix(prefix []byte) (visits int) {
	b.ranges = append(b.ranges, [2][]byte{prefix, record.PrefixEnd(prefix)})
	return b.DeleteBuffered(prefix)
}

// DeleteBuffered deletes the keys with a prefix that were set in this buffer.
func (b *Buffer) DeleteBuffered(prefix []byte) (visits int) {
	changes, visits := b.Between(prefix, record.PrefixEnd(prefix), 0)
	for _, c := range changes {
		c.Value, c.Deleted = nil, true
	}
	return visits
}

func (b *Buffer) insert(key []byte) *Change {
	if b.changes == nil {
		b.changes = make(map[string]*Change)
	}
	c := b.newChange(key)
	b.changes[c.Key] = c
	return c
}

func (b *Buffer) newChange(key []byte) *Change {
	if len(b.spare) == 0 {
		b.spare = make([]Change, min(4+len(b.order), 256))
	}
	c := &b.spare[0]
	b.spare = b.spare[1:]
	if b.keys.Len()+len(key) > b.keys.Cap() {
		b.keys = strings.Builder{} // earlier keys keep the old block alive
		b.keys.Grow(max(len(key), min(256+32*len(b.order), 8<<10)))
	}
	b.keys.Write(key)
	c.Key = b.keys.String()[b.keys.Len()-len(key):]
	c.position = int32(len(b.order))
	b.order = append(b.order, c)
	return c
}

// maxLinearScans is how many calls of Between search the changes linearly before it builds a sorted
// index. Most buffers get only a few calls, but thousands of lanes may each make one.
const maxLinearScans = 32

// Between returns the changes in [low, high) that are not deletions, in key order: all of them, or
// at least limit if that is not 0. visits is a measure of its cost.
func (b *Buffer) Between(low, high []byte, limit int) (found []*Change, visits int) {
	if b.groups.excludes(low, high) {
		return nil, 0
	}
	b.scans++
	if b.scans <= maxLinearScans {
		for _, c := range b.order {
			if !c.Deleted && c.Key >= string(low) && c.Key < string(high) {
				found = append(found, c)
			}
		}
		slices.SortFunc(found, func(x, y *Change) int { return strings.Compare(x.Key, y.Key) })
		return found, len(b.order) / 16
	}
	return b.betweenSorted(low, high, limit)
}

func (b *Buffer) betweenSorted(low, high []byte, limit int) (found []*Change, visits int) {
	if b.sorted == nil {
		b.sorted = btree.New(32, func(x, y *Change) bool { return x.Key < y.Key })
	}
	for _, c := range b.order[b.nextUp:] {
		b.sorted.ReplaceOrInsert(c)
	}
	visits, b.nextUp = len(b.order)-b.nextUp, len(b.order)
	b.sorted.AscendRange(&Change{Key: string(low)}, &Change{Key: string(high)}, func(c *Change) bool {
		if !c.Deleted {
			found = append(found, c)
		}
		return limit == 0 || len(found) < limit
	})
	return found, visits
}

// Reset empties the buffer. It reuses the map unless that holds more than maxKeys, because growing
// a new one would be a tenth of a submission's cost.
func (b *Buffer) Reset(maxKeys int) {
	changes := b.changes
	if len(changes) > maxKeys {
		changes = nil
	}
	clear(changes)
	*b = Buffer{changes: changes, order: make([]*Change, 0, min(len(b.order), maxKeys))}
}
