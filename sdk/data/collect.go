package data

import (
	"cmp"
	"context"
	"iter"
	"sync"

	"github.com/fanfold/fanfold/sdk"
)

// program is what a user has written, with the forms of its types.
type program[In any, K cmp.Ordered, V, Out any] struct {
	name    string
	each    func(ctx context.Context, in In, emit func(K, V)) error
	reduce  func(ctx context.Context, key K, values iter.Seq[V]) (Out, error) // nil: records go on as they are
	combine func(a, b V) V                                                    // nil: none
	reuse   *Reuse                                                            // nil: all is done anew
	keys    codec[K]
	values  codec[V]
	results codec[Out]
	tables  *sync.Pool // of *combined[K, V]: one that has grown serves the next split

	partitions int // 0: by the size of what is mapped
	mapping    []sdk.EachOption
}

// collector takes what a mapper emits, and writes it sorted.
type collector[K cmp.Ordered, V any] struct {
	keys   codec[K]
	values codec[V]
	buffer *buffer
	table  *combined[K, V] // nil: without a combiner
	tables *sync.Pool
	memory grant
	err    error // the first: what is emitted after it is dropped
	key    K     // that is written: a pointer to a parameter would cost an allocation
	value  V
}

func (p *program[In, K, V, Out]) collect(d division) *collector[K, V] {
	c := &collector[K, V]{keys: p.keys, values: p.values, buffer: newBuffer(d), tables: p.tables}
	if p.combine != nil {
		if c.table, _ = p.tables.Get().(*combined[K, V]); c.table == nil {
			c.table = newCombined[K](p.combine)
		}
	}
	c.memory.enough(1)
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
	if c.table != nil {
		c.table.add(k, v)
		// Twice, for it is sorted in the buffer.
		if 2*c.table.size > c.memory.size && !c.memory.enough(2*c.table.size) {
			c.err = c.emptyTable(true)
		}
		return
	}
	c.key, c.value = k, v
	if c.err = add(c.buffer, c.keys, c.values, &c.key, &c.value); c.err != nil {
		return
	}
	if size := c.buffer.size(); size > c.memory.size && !c.memory.enough(size) {
		c.err = c.buffer.spill()
	}
}

// emptyTable moves what was combined into the buffer, where it is sorted.
func (c *collector[K, V]) emptyTable(spill bool) error {
	for i := range c.table.entries {
		e := &c.table.entries[i]
		if err := add(c.buffer, c.keys, c.values, &e.key, &e.value); err != nil {
			return err
		}
	}
	c.table.reset()
	if spill {
		return c.buffer.spill()
	}
	return nil
}

// finish writes all that was emitted.
func (c *collector[K, V]) finish(w *fileWriter) error {
	if c.err != nil {
		return c.err
	}
	if c.table == nil {
		return c.buffer.finish(w, copyRecords)
	}
	if err := c.emptyTable(false); err != nil {
		return err
	}
	return c.buffer.finish(w, c.combineRecords)
}

// combineRecords writes a bucket's records with one value for each key.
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

func newProgram[In any, K cmp.Ordered, V, Out any](name string) *program[In, K, V, Out] {
	return &program[In, K, V, Out]{name: name, keys: keyCodec[K](), values: valueCodec[V](), results: valueCodec[Out]()}
}
