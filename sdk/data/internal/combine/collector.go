// Package combine collects the output of a mapper, and applies the job's combiner to it.
package combine

import (
	"cmp"
	"reflect"
	"sync"
	"unsafe"

	"github.com/fanfold/fanfold/sdk/data/internal/codec"
	"github.com/fanfold/fanfold/sdk/data/internal/spill"
)

// Collector receives the records that a mapper emits, combines them if the job has a combiner, and
// writes them sorted.
type Collector[K comparable, V any] struct {
	keys    *codec.Codec
	values  *codec.Codec
	buffer  *spill.Buffer
	combine func(a, b V) V // may be nil
	// table combines flat values as they are emitted. Others are encoded, and the buffer combines them.
	table  *Table[V]
	tables *sync.Pool
	firsts *firstRecords // set by KeepFirst
	memory spill.Grant
	// Emitted counts the records, before any are combined or dropped.
	Emitted int64
	// Err is the first error. Records emitted after it are dropped.
	Err error
	// key and value hold the record being encoded. Taking the address of Emit's parameters instead
	// would allocate.
	key   K
	value V
	sum   V // see AddValue
	// combining is the key for which AddValue is calling the combiner, or nil.
	combining []byte
	// textKeys is set if K is a string type, which is its own encoding.
	textKeys bool
	// encoded is scratch space for the encoding of any other key, and of sum.
	encoded []byte
}

// NewCollector returns a collector, which the caller must free. combine may be nil.
// tables holds the hash tables of earlier collectors with the same combiner.
func NewCollector[K comparable, V any](keys, values *codec.Codec, tables *sync.Pool, d spill.Partitioner,
	combine func(a, b V) V,
) *Collector[K, V] {
	c := &Collector[K, V]{keys: keys, values: values, buffer: spill.NewBuffer(d), tables: tables, combine: combine}
	c.textKeys = keys.Type.Kind() == reflect.String
	if combine != nil && !IsFlat(values.Type) {
		c.buffer.Combiner = c
	} else if combine != nil {
		c.table, _ = tables.Get().(*Table[V])
		if c.table == nil {
			c.table = NewTable(combine)
		}
	}
	c.memory.Reserve(1)
	return c
}

// Group makes the collector sort grouped keys, which the given codec encodes.
func (c *Collector[K, V]) Group(keys *codec.Codec) {
	c.buffer.Grouped = true
	c.keys = keys
}

// Current returns where a record's value is while its key is encoded.
func (c *Collector[K, V]) Current() *V { return &c.value }

// Free releases the collector's memory and files.
func (c *Collector[K, V]) Free() {
	if c.table != nil {
		c.table.Reset()
		c.tables.Put(c.table)
	}
	c.buffer.Free()
	c.memory.Release()
}

// Emit adds a record.
func (c *Collector[K, V]) Emit(k K, v V) {
	if c.Err != nil {
		return
	}
	c.Emitted++
	if c.table != nil {
		if c.textKeys {
			text := *(*string)(unsafe.Pointer(&k))
			c.table.Add(unsafe.Slice(unsafe.StringData(text), len(text)), v)
		} else {
			c.key = k
			if c.encoded, c.Err = c.keys.Append(c.encoded[:0], unsafe.Pointer(&c.key)); c.Err != nil {
				return
			}
			c.table.Add(c.encoded, v)
		}
		// The table counts twice, because it is copied into the buffer for sorting.
		if 2*c.table.size > c.memory.Size && !c.memory.Reserve(2*c.table.size) {
			c.Err = c.emptyTable(true)
		}
		return
	}
	c.key, c.value = k, v
	if c.firsts != nil {
		c.Err = c.offer()
		return
	}
	c.Err = c.buffer.Add(c.keys.Append, c.values.Append, unsafe.Pointer(&c.key), unsafe.Pointer(&c.value))
	if c.Err != nil {
		return
	}
	if size := c.buffer.Size(); size > c.memory.Size && !c.memory.Reserve(size) {
		c.Err = c.buffer.Spill()
	}
}

// emptyTable moves the combined records into the sort buffer, and then spills the buffer if toDisk
// is set.
func (c *Collector[K, V]) emptyTable(toDisk bool) error {
	key := new([]byte)
	for k, value := range c.table.All {
		*key = k
		err := c.buffer.Add(codec.AppendBytes, c.values.Append, unsafe.Pointer(key), unsafe.Pointer(value))
		if err != nil {
			return err
		}
	}
	c.table.Reset()
	if toDisk {
		return c.buffer.Spill()
	}
	return nil
}

// Finish writes all emitted records in sorted order, and returns their number before combining.
func (c *Collector[K, V]) Finish(w *spill.Writer) (emitted int64, _ error) {
	if c.Err != nil {
		return 0, c.Err
	}
	w.SetSchemas(c.keys.Schema, c.values.Schema)
	if c.firsts != nil {
		if err := c.firsts.moveTo(c.buffer); err != nil {
			return 0, err
		}
		return c.Emitted, c.buffer.Finish(w, c.firsts.copyRecords)
	}
	if c.combine == nil {
		return c.Emitted, c.buffer.Finish(w, spill.CopyRecords)
	}
	if c.table != nil {
		if err := c.emptyTable(false); err != nil {
			return 0, err
		}
	}
	return c.Emitted, c.buffer.Finish(w, c.combineRecords)
}

// combineRecords writes the merger's current bucket, combining the values of each key into one.
func (c *Collector[K, V]) combineRecords(m *spill.Merger, w *spill.Writer) error {
	var key []byte
	for at := m.First(); at != nil; at = m.First() {
		key = append(key[:0], at.Key...)
		for first := true; at != nil && string(at.Key) == string(key); first, at = false, m.First() {
			if err := cmp.Or(c.AddValue(at.Key, at.Value, first), m.Next()); err != nil {
				return err
			}
		}
		if err := c.WriteSum(w, key); err != nil {
			return err
		}
	}
	return nil
}

// AddValue implements spill.Combiner.
func (c *Collector[K, V]) AddValue(key, value []byte, first bool) error {
	if first {
		return c.values.Read(value, unsafe.Pointer(&c.sum))
	}
	if err := c.values.Read(value, unsafe.Pointer(&c.value)); err != nil {
		return err
	}
	c.combining = key
	c.sum = c.combine(c.sum, c.value)
	c.combining = nil
	return nil
}

// Combining returns the encoded key for which the combiner was called and has not returned. Noting
// that key is cheaper than a deferred call for each record.
func (c *Collector[K, V]) Combining() (key []byte, ok bool) {
	if c.table != nil && c.table.combining != nil {
		return c.table.keyOf(c.table.combining, make([]byte, headSize)), true
	}
	return c.combining, c.combining != nil
}

// WriteSum implements spill.Combiner.
func (c *Collector[K, V]) WriteSum(w *spill.Writer, key []byte) (err error) {
	if c.encoded, err = c.values.Append(c.encoded[:0], unsafe.Pointer(&c.sum)); err != nil {
		return err
	}
	return w.Add(key, c.encoded)
}
