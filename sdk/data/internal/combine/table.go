package combine

import (
	"encoding/binary"
	"hash/maphash"
	"math/bits"
	"reflect"
	"time"
	"unsafe"
)

// Table is an open-addressing hash table that holds one combined value for each encoded key.
// A Go map would need two lookups to update a value. Entries are stored in insertion order, so the
// frequent keys, which tend to come first, share cache lines. V must be flat; see IsFlat.
type Table[V any] struct {
	combine func(a, b V) V
	slots   []slot
	entries []entry[V]
	// keys holds the keys that are longer than an entry's head.
	keys []byte
	size int64
	// combining is the entry for which combine is running, or nil.
	combining *entry[V]

	// In a large table, a lookup misses the CPU's cache twice: for the slot, and for the entry. Records
	// therefore wait in pending, and flush overlaps the misses of a whole batch.
	pending     []pendingRecord[V]
	pendingKeys []byte
	// prefetched keeps the compiler from removing the loads in flush.
	prefetched uint32
}

// pendingRecord is a record that has not been combined yet. Its entry's at refers to pendingKeys.
type pendingRecord[V any] struct {
	entry[V]
	hash uint32
}

const (
	// minSlotsToDefer is the size of a table that no longer fits a core's own cache.
	minSlotsToDefer = 1 << 14
	// A batch ends at this many records, or bytes of their keys.
	maxPending, maxPendingKeys = 64, 16 << 10
)

// slot holds the index of an entry and the hash of its key. The slot's position is derived from
// that hash, so growing the table reads no keys.
type slot struct{ hash, at uint32 } // hash 0: empty

// entry holds the start of its key, which saves short keys a cache miss.
type entry[V any] struct {
	head uint64
	// at is the offset of a long key in Table.keys, and size is the key's length.
	at, size uint32
	value    V
}

const headSize = 8

var (
	seed     = maphash.MakeSeed()
	headSeed = maphash.String(seed, "")
)

// NewTable returns an empty table.
func NewTable[V any](combine func(a, b V) V) *Table[V] {
	t := &Table[V]{combine: combine, slots: make([]slot, 1<<12)}
	t.Reset()
	return t
}

// IsFlat reports whether a copy of a value of type t refers to no other memory, which the mapper or
// the combiner could change and which the table could not count. A time shares only its zone.
func IsFlat(t reflect.Type) bool {
	switch k := t.Kind(); k {
	case reflect.Array:
		return IsFlat(t.Elem())
	case reflect.Struct:
		for f := range t.Fields() {
			if t != reflect.TypeFor[time.Time]() && !IsFlat(f.Type) {
				return false
			}
		}
		return true
	default:
		return k >= reflect.Bool && k <= reflect.Complex128
	}
}

// Size returns the bytes that the table uses.
func (t *Table[V]) Size() int64 { return t.size }

// Len returns the number of keys, without those that only pending records have.
func (t *Table[V]) Len() int { return len(t.entries) }

// Reset empties the table, and keeps its memory.
func (t *Table[V]) Reset() {
	clear(t.slots)
	t.combining = nil
	t.entries, t.keys = t.entries[:0], t.keys[:0]
	t.pending, t.pendingKeys = t.pending[:0], t.pendingKeys[:0]
	t.size = int64(8 * len(t.slots))
}

// headOf returns the first eight bytes of a key in little-endian order, padded with zeros.
func headOf(key []byte) uint64 {
	switch n := len(key); {
	case n >= headSize:
		return binary.LittleEndian.Uint64(key)
	case n >= 4:
		return uint64(binary.LittleEndian.Uint32(key)) | uint64(binary.LittleEndian.Uint32(key[n-4:]))<<(8*(n-4)&63)
	case n > 0:
		return uint64(key[0]) | uint64(key[n/2])<<(8*(n/2)&63) | uint64(key[n-1])<<(8*(n-1)&63)
	}
	return 0
}

func mix(u uint64) uint64 {
	hi, lo := bits.Mul64(u, 0xe7037ed1a0b428db)
	return hi ^ lo
}

// Add combines v with the value of a key.
func (t *Table[V]) Add(key []byte, v V) {
	head, size := headOf(key), uint32(len(key))
	sum := mix(mix(head^headSeed) + uint64(size))
	if size > headSize {
		sum = maphash.Bytes(seed, key)
	}
	hash := max(1, uint32(sum>>32))
	if len(t.slots) < minSlotsToDefer {
		t.update(hash, head, size, key, v)
		return
	}
	t.pending = append(t.pending, pendingRecord[V]{entry[V]{head, uint32(len(t.pendingKeys)), size, v}, hash})
	if size > headSize {
		t.pendingKeys = append(t.pendingKeys, key...)
	}
	if len(t.pending) == maxPending || len(t.pendingKeys) >= maxPendingKeys {
		t.flush()
	}
}

// flush combines the pending records, in the order of their arrival.
func (t *Table[V]) flush() {
	var at [maxPending]uint32
	mask, sum := uint32(len(t.slots)-1), uint32(0)
	for i := range t.pending {
		at[i] = t.slots[t.pending[i].hash&mask].at
	}
	if len(t.entries) > 0 {
		for _, i := range at[:len(t.pending)] {
			sum += t.entries[i].size
		}
	}
	t.prefetched = sum
	for i := range t.pending {
		var key []byte
		r := &t.pending[i]
		if r.size > headSize {
			key = t.pendingKeys[r.at : r.at+r.size]
		}
		t.update(r.hash, r.head, r.size, key, r.value)
	}
	t.pending, t.pendingKeys = t.pending[:0], t.pendingKeys[:0]
}

// update combines v with the value of a key. It reads key only if that is longer than its head.
func (t *Table[V]) update(hash uint32, head uint64, size uint32, key []byte, v V) {
	mask := uint32(len(t.slots) - 1)
	i := hash & mask
	for ; t.slots[i].hash != 0; i = (i + 1) & mask {
		if s := t.slots[i]; s.hash == hash {
			e := &t.entries[s.at]
			if e.head == head && e.size == size && (size <= headSize || string(t.keys[e.at:e.at+size]) == string(key)) {
				t.combining = e
				e.value = t.combine(e.value, v)
				t.combining = nil
				return
			}
		}
	}
	t.slots[i] = slot{hash, uint32(len(t.entries))}
	t.entries = append(t.entries, entry[V]{head, uint32(len(t.keys)), size, v})
	t.size += int64(unsafe.Sizeof(entry[V]{}))
	if size > headSize {
		t.keys = append(t.keys, key...)
		t.size += int64(size)
	}
	if 2*len(t.entries) > len(t.slots) {
		t.grow()
	}
}

// All iterates over the keys and their combined values. Both are valid only until the next
// iteration.
func (t *Table[V]) All(yield func(key []byte, value *V) bool) {
	t.flush()
	short := make([]byte, headSize)
	for i := range t.entries {
		e := &t.entries[i]
		if !yield(t.keyOf(e, short), &e.value) {
			return
		}
	}
}

// keyOf returns the key of an entry. A short one is written to short, which has headSize bytes.
func (t *Table[V]) keyOf(e *entry[V], short []byte) []byte {
	if e.size > headSize {
		return t.keys[e.at : e.at+e.size]
	}
	binary.LittleEndian.PutUint64(short, e.head)
	return short[:e.size]
}

func (t *Table[V]) grow() {
	t.size += int64(8 * len(t.slots))
	old := t.slots
	t.slots = make([]slot, 2*len(old))
	mask := uint32(len(t.slots) - 1)
	for _, s := range old {
		if s.hash == 0 {
			continue
		}
		i := s.hash & mask
		for t.slots[i].hash != 0 {
			i = (i + 1) & mask
		}
		t.slots[i] = s
	}
}
