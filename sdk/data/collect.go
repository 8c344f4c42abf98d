package data

import (
	"reflect"
	"sync"
	"unsafe"
)

// collector receives the records that a mapper emits, combines them if the job has a combiner, and
// writes them sorted.
type collector[K comparable, V any] struct {
	keys   *untypedCodec
	values *untypedCodec
	buffer *buffer
	// table is nil if the job has no combiner.
	table   *combineTable[V]
	tables  *sync.Pool
	memory  memoryGrant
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
func newCollector[K comparable, V any](p *program, d partitioner, combine func(a, b V) V) *collector[K, V] {
	c := &collector[K, V]{keys: p.keys, values: p.values, buffer: newBuffer(d), tables: p.tables}
	c.textKeys = p.keys.typ.Kind() == reflect.String
	if combine != nil {
		c.table, _ = p.tables.Get().(*combineTable[V])
		if c.table == nil {
			c.table = newCombineTable(combine)
		}
	}
	c.memory.reserve(1)
	return c
}

func (c *collector[K, V]) free() {
	if c.table != nil {
		c.table.reset()
		c.tables.Put(c.table)
	}
	c.buffer.free()
	c.memory.release()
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
		if 2*c.table.size > c.memory.size && !c.memory.reserve(2*c.table.size) {
			c.err = c.emptyTable(true)
		}
		return
	}
	c.key, c.value = k, v
	if c.err = c.buffer.add(c.keys.append, c.values.append, unsafe.Pointer(&c.key), unsafe.Pointer(&c.value)); c.err != nil {
		return
	}
	if size := c.buffer.size(); size > c.memory.size && !c.memory.reserve(size) {
		c.err = c.buffer.spill()
	}
}

// emptyTable moves the combined records into the sort buffer, and then spills the buffer if spill
// is set.
func (c *collector[K, V]) emptyTable(spill bool) error {
	room, key := new([headSize]byte), new([]byte)
	for i := range c.table.entries {
		e := &c.table.entries[i]
		*key = c.table.key(e, room)
		if err := c.buffer.add(appendBytes, c.values.append, unsafe.Pointer(key), unsafe.Pointer(&e.value)); err != nil {
			return err
		}
	}
	c.table.reset()
	if spill {
		return c.buffer.spill()
	}
	return nil
}

// finish writes all emitted records in sorted order, and returns their number before combining.
func (c *collector[K, V]) finish(w *fileWriter) (emitted int64, _ error) {
	if c.err != nil {
		return 0, c.err
	}
	w.file.describe(c.keys.schema, c.values.schema)
	if c.table == nil {
		return c.emitted, c.buffer.finish(w, copyRecords)
	}
	if err := c.emptyTable(false); err != nil {
		return 0, err
	}
	return c.emitted, c.buffer.finish(w, c.combineRecords)
}

// combineRecords writes the merger's current bucket, combining the values of each key into one.
func (c *collector[K, V]) combineRecords(m *merger, w *fileWriter) error {
	var key, encoded []byte
	for first := m.first(); first != nil; first = m.first() {
		key = append(key[:0], first.key...)
		var sum V
		for n := 0; first != nil && string(first.key) == string(key); n, first = n+1, m.first() {
			var v V
			err := c.values.read(first.value, unsafe.Pointer(&v))
			if err == nil {
				err = m.next()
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
		if err := w.add(key, encoded); err != nil {
			return err
		}
	}
	return nil
}
