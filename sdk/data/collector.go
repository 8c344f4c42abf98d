package data

import (
	"encoding/binary"
	"hash/maphash"
	"math/bits"
	"reflect"
	"sync"
	"unsafe"

	"github.com/fanfold/fanfold/sdk/data/internal/spill"
)

// collector receives the records that a mapper emits, combines them if the job has a combiner, and
// writes them sorted.
type collector[K comparable, V any] struct {
	keys   *untypedCodec
	values *untypedCodec
	buffer *spill.Buffer
	// table is nil if the job has no combiner.
	table   *combineTable[V]
	tables  *sync.Pool
	memory  spill.Grant
	emitted int64
	// err is the first error. Records emitted after it are dropped.
	err error
	// key and value hold the record being encoded. Taking the address of emit's parameters instead
	// would allocate.
	key   K
	value V
	// textKeys is set if K is a string type, which is its own encoding.
	textKeys bool
	// encoded is scratch space for the encoding of any other key.
	encoded []byte
}

// newCollector returns a collector, which the caller must free. combine may be nil.
func newCollector[K comparable, V any](p *program, d spill.Partitioner, combine func(a, b V) V) *collector[K, V] {
	c := &collector[K, V]{keys: p.keys, values: p.values, buffer: spill.NewBuffer(d), tables: p.tables}
	c.textKeys = p.keys.typ.Kind() == reflect.String
	if combine != nil {
		c.table, _ = p.tables.Get().(*combineTable[V])
		if c.table == nil {
			c.table = newCombineTable(combine)
		}
	}
	c.memory.Reserve(1)
	return c
}

func (c *collector[K, V]) free() {
	if c.table != nil {
		c.table.reset()
		c.tables.Put(c.table)
	}
	c.buffer.Free()
	c.memory.Release()
}

func (c *collector[K, V]) emit(k K, v V) {
	if c.err != nil {
		return
	}
	c.emitted++
	if c.table != nil {
		if c.textKeys {
			text := *(*string)(unsafe.Pointer(&k))
			c.table.add(unsafe.Slice(unsafe.StringData(text), len(text)), v)
		} else {
			c.key = k
			if c.encoded, c.err = c.keys.append(c.encoded[:0], unsafe.Pointer(&c.key)); c.err != nil {
				return
			}
			c.table.add(c.encoded, v)
		}
		// The table counts twice, because it is copied into the buffer for sorting.
		if 2*c.table.size > c.memory.Size && !c.memory.Reserve(2*c.table.size) {
			c.err = c.emptyTable(true)
		}
		return
	}
	c.key, c.value = k, v
	if c.err = c.buffer.Add(c.keys.append, c.values.append, unsafe.Pointer(&c.key), unsafe.Pointer(&c.value)); c.err != nil {
		return
	}
	if size := c.buffer.Size(); size > c.memory.Size && !c.memory.Reserve(size) {
		c.err = c.buffer.Spill()
	}
}

// emptyTable moves the combined records into the sort buffer, and then spills the buffer if toDisk
// is set.
func (c *collector[K, V]) emptyTable(toDisk bool) error {
	room, key := new([headSize]byte), new([]byte)
	for i := range c.table.entries {
		e := &c.table.entries[i]
		*key = c.table.key(e, room)
		if err := c.buffer.Add(appendBytes, c.values.append, unsafe.Pointer(key), unsafe.Pointer(&e.value)); err != nil {
			return err
		}
	}
	c.table.reset()
	if toDisk {
		return c.buffer.Spill()
	}
	return nil
}

// finish writes all emitted records in sorted order, and returns their number before combining.
func (c *collector[K, V]) finish(w *spill.Writer) (emitted int64, _ error) {
	if c.err != nil {
		return 0, c.err
	}
	w.SetSchemas(c.keys.schema, c.values.schema)
	if c.table == nil {
		return c.emitted, c.buffer.Finish(w, spill.CopyRecords)
	}
	if err := c.emptyTable(false); err != nil {
		return 0, err
	}
	return c.emitted, c.buffer.Finish(w, c.combineRecords)
}

// combineRecords writes the merger's current bucket, combining the values of each key into one.
func (c *collector[K, V]) combineRecords(m *spill.Merger, w *spill.Writer) error {
	var key, encoded []byte
	for first := m.First(); first != nil; first = m.First() {
		key = append(key[:0], first.Key...)
		var sum V
		for n := 0; first != nil && string(first.Key) == string(key); n, first = n+1, m.First() {
			var v V
			err := c.values.read(first.Value, unsafe.Pointer(&v))
			if err == nil {
				err = m.Next()
			}
			if err != nil {
				return err
			}
			if n == 0 {
				sum = v
			} else {
				sum = c.table.combine(sum, v)
			}
		}
		var err error
		if encoded, err = c.values.append(encoded[:0], unsafe.Pointer(&sum)); err != nil {
			return err
		}
		if err := w.Add(key, encoded); err != nil {
			return err
		}
	}
	return nil
}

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
