package data

import (
	"context"
	"iter"
	"reflect"
	"sync"
	"unsafe"

	"github.com/fanfold/fanfold/sdk"
)

// program is what a user has written, with the forms of its types.
type program[In any, K comparable, V, Out any] struct {
	name    string
	each    func(ctx context.Context, in In, emit func(K, V)) error
	reduce  func(ctx context.Context, key K, values iter.Seq[V]) (Out, error) // nil: records go on as they are
	combine func(a, b V) V                                                    // nil: none
	reuse   *Reuse                                                            // nil: all is done anew
	keys    codec[K]
	values  codec[V]
	results codec[Out]
	tables  *sync.Pool // of *combined[V]: one that has grown serves the next split

	partitions int // 0: by the size of what is mapped
	mapping    []sdk.EachOption
	stream     streamer // replaces each, reduce and combine if set
}

// collector receives the records that a mapper emits, combines them if the job has a combiner, and
// writes them sorted.
type collector[K comparable, V any] struct {
	keys   codec[K]
	values codec[V]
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

func (p *program[In, K, V, Out]) collect(d partitioner) *collector[K, V] {
	c := &collector[K, V]{keys: p.keys, values: p.values, buffer: newBuffer(d), tables: p.tables}
	c.textKeys = reflect.TypeFor[K]().Kind() == reflect.String
	if p.combine != nil {
		if c.table, _ = p.tables.Get().(*combineTable[V]); c.table == nil {
			c.table = newCombineTable(p.combine)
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
			if c.encoded, c.err = c.keys.append(c.encoded[:0], &c.key); c.err != nil {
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
	if c.err = add(c.buffer, c.keys, c.values, &c.key, &c.value); c.err != nil {
		return
	}
	if size := c.buffer.size(); size > c.memory.size && !c.memory.reserve(size) {
		c.err = c.buffer.spill()
	}
}

// emptyTable moves the combined records into the sort buffer, and then spills the buffer if spill
// is set.
func (c *collector[K, V]) emptyTable(spill bool) error {
	encoded, room, key := textCodec[[]byte](), new([headSize]byte), new([]byte)
	for i := range c.table.entries {
		e := &c.table.entries[i]
		*key = c.table.key(e, room)
		if err := add(c.buffer, encoded, c.values, key, &e.value); err != nil {
			return err
		}
	}
	c.table.reset()
	if spill {
		return c.buffer.spill()
	}
	return nil
}

// finish writes all emitted records in sorted order.
func (c *collector[K, V]) finish(w *fileWriter) error {
	if c.err != nil {
		return c.err
	}
	w.file.describe(c.keys.schema, c.values.schema)
	if c.table == nil {
		return c.buffer.finish(w, copyRecords)
	}
	if err := c.emptyTable(false); err != nil {
		return err
	}
	return c.buffer.finish(w, c.combineRecords)
}

// combineRecords writes the merger's current bucket, combining the values of each key into one.
func (c *collector[K, V]) combineRecords(m *merger, w *fileWriter) error {
	var key, encoded []byte
	for first := m.first(); first != nil; first = m.first() {
		key = append(key[:0], first.key...)
		var sum V
		for n := 0; first != nil && string(first.key) == string(key); n, first = n+1, m.first() {
			var v V
			err := c.values.read(first.value, &v)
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
		if encoded, err = c.values.append(encoded[:0], &sum); err != nil {
			return err
		}
		if err := w.add(key, encoded); err != nil {
			return err
		}
	}
	return nil
}

func newProgram[In any, K comparable, V, Out any](name string) *program[In, K, V, Out] {
	return &program[In, K, V, Out]{name: name, keys: keyCodec[K](), values: valueCodec[V](), results: valueCodec[Out]()}
}
