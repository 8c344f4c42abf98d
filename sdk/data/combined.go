package data

import (
	"encoding/binary"
	"hash/maphash"
	"math/bits"
	"unsafe"
)

// combineTable is an open-addressing hash table that holds one combined value for each encoded key.
// A Go map would need two lookups to update a value. Entries are stored in insertion order, so the
// frequent keys, which tend to come first, share cache lines.
type combineTable[V any] struct {
	combine func(a, b V) V
	slots   []slot
	entries []entry[V]
	// keys holds the keys that are longer than an entry's head.
	keys []byte
	size int64
}

// slot holds the index of an entry and the hash of its key. The slot's position is derived from
// that hash, so growing the table reads no keys.
type slot struct{ hash, at uint32 } // hash 0: empty

// entry holds the start of its key, which saves short keys a cache miss.
type entry[V any] struct {
	head uint64
	// at is the offset of a long key in combineTable.keys, and size is the key's length.
	at, size uint32
	value    V
}

const headSize = 8

var (
	seed     = maphash.MakeSeed()
	headSeed = maphash.String(seed, "")
)

func newCombineTable[V any](combine func(a, b V) V) *combineTable[V] {
	t := &combineTable[V]{combine: combine, slots: make([]slot, 1<<12)}
	t.reset()
	return t
}

func (t *combineTable[V]) reset() {
	// Let the garbage collector free what the values point to.
	clear(t.entries)
	clear(t.slots)
	t.entries, t.keys = t.entries[:0], t.keys[:0]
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

func (t *combineTable[V]) add(key []byte, v V) {
	head, size := headOf(key), uint32(len(key))
	sum := mix(mix(head^headSeed) + uint64(size))
	if size > headSize {
		sum = maphash.Bytes(seed, key)
	}
	hash, mask := max(1, uint32(sum>>32)), uint32(len(t.slots)-1)
	i := hash & mask
	for ; t.slots[i].hash != 0; i = (i + 1) & mask {
		if s := t.slots[i]; s.hash == hash {
			e := &t.entries[s.at]
			if e.head == head && e.size == size && (size <= headSize || string(t.keys[e.at:e.at+size]) == string(key)) {
				e.value = t.combine(e.value, v)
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

// key returns an entry's key, in room if it is short.
func (t *combineTable[V]) key(e *entry[V], room *[headSize]byte) []byte {
	if e.size > headSize {
		return t.keys[e.at : e.at+e.size]
	}
	binary.LittleEndian.PutUint64(room[:], e.head)
	return room[:e.size]
}

func (t *combineTable[V]) grow() {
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
