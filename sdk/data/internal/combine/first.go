package combine

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"unsafe"

	"github.com/fanfold/fanfold/sdk/data/internal/codec"
	"github.com/fanfold/fanfold/sdk/data/internal/spill"
)

// groupOverhead estimates the bytes of a map entry and of the candidates that it points to.
const groupOverhead = 96

// firstRecords holds the first n records of each group, by their grouped keys and then by arrival.
// It compares the bytes that the shuffle sorts by, so the two cannot disagree. It keeps only bytes,
// because a mapper may reuse the memory of what it has emitted.
type firstRecords struct {
	n      int
	groups map[string]*candidates
	size   int64 // in bytes
}

// candidate is an encoded key, followed by its encoded value.
type candidate struct {
	record  []byte
	keySize int
	arrival int64
}

func (c *candidate) key() []byte { return c.record[:c.keySize] }

func compareCandidates(a, b candidate) int {
	return cmp.Or(bytes.Compare(a.key(), b.key()), cmp.Compare(a.arrival, b.arrival))
}

// candidates are in the order of arrival until there are n. From then on they are a heap with the
// last record at its root.
type candidates []candidate

func (h candidates) siftDown(i int) {
	for child := 2*i + 1; child < len(h); child = 2*i + 1 {
		if child+1 < len(h) && compareCandidates(h[child+1], h[child]) > 0 {
			child++
		}
		if compareCandidates(h[child], h[i]) < 0 {
			return
		}
		h[i], h[child] = h[child], h[i]
		i = child
	}
}

// KeepFirst makes the collector write only the first n records of each group. It needs Group.
func (c *Collector[K, V]) KeepFirst(n int) {
	c.firsts = &firstRecords{n: n, groups: map[string]*candidates{}}
}

// offer keeps the current record if it is among the first of its group so far.
func (c *Collector[K, V]) offer() (err error) {
	if c.encoded, err = c.keys.Append(c.encoded[:0], unsafe.Pointer(&c.key)); err != nil {
		return fmt.Errorf("write key: %w", err)
	}
	group := c.firsts.groupFor(c.encoded)
	if group == nil { // most records end here, and their values are never encoded
		return nil
	}
	keySize := len(c.encoded)
	if c.encoded, err = c.values.Append(c.encoded, unsafe.Pointer(&c.value)); err != nil {
		return fmt.Errorf("write value: %w", err)
	}
	c.firsts.add(group, candidate{record: c.encoded, keySize: keySize, arrival: c.Emitted})
	// The records count twice, because they are copied into the buffer for sorting.
	if size := 2 * c.firsts.size; size <= c.memory.Size || c.memory.Reserve(size) {
		return nil
	}
	if err := c.firsts.moveTo(c.buffer); err != nil {
		return err
	}
	return c.buffer.Spill()
}

// groupFor returns the group of a key, or nil if that has n records that come before a new one with
// this key.
func (f *firstRecords) groupFor(key []byte) *candidates {
	name := spill.GroupOf(key)
	group := f.groups[string(name)]
	if group == nil {
		group = new(candidates)
		f.groups[string(name)] = group
		f.size += int64(len(name)) + groupOverhead
	} else if len(*group) == f.n && bytes.Compare(key, (*group)[0].key()) >= 0 {
		return nil
	}
	return group
}

// add copies a record into a group. If that is full, it replaces the last one.
func (f *firstRecords) add(group *candidates, c candidate) {
	h := *group
	if len(h) == f.n {
		c.record = append(h[0].record[:0], c.record...)
		f.size += int64(cap(c.record) - cap(h[0].record))
		h[0] = c
		h.siftDown(0)
		return
	}
	c.record = bytes.Clone(c.record)
	*group = append(h, c)
	f.size += int64(cap(c.record)) + int64(cap(*group)-cap(h))*int64(unsafe.Sizeof(c))
	if len(*group) == f.n {
		for i := f.n/2 - 1; i >= 0; i-- {
			group.siftDown(i)
		}
	}
}

// moveTo moves all records into a buffer, whose sort keeps equal keys in the order of their adding.
func (f *firstRecords) moveTo(buffer *spill.Buffer) error {
	var key, value []byte
	for _, group := range f.groups {
		slices.SortFunc(*group, func(a, b candidate) int { return cmp.Compare(a.arrival, b.arrival) })
		for _, c := range *group {
			key = c.key()
			value = c.record[c.keySize:]
			err := buffer.Add(codec.AppendBytes, codec.AppendBytes, unsafe.Pointer(&key), unsafe.Pointer(&value))
			if err != nil {
				return err
			}
		}
	}
	clear(f.groups)
	f.size = 0
	return nil
}

// copyRecords writes the first n records of each group in the merger's current bucket. A split thus
// has the same output however often it has spilled, which the replacement of a lost run must have.
func (f *firstRecords) copyRecords(m *spill.Merger, w *spill.Writer) error {
	var group []byte
	copied := 0
	for at := m.First(); at != nil; at = m.First() {
		if name := spill.GroupOf(at.Key); !bytes.Equal(name, group) {
			group = append(group[:0], name...)
			copied = 0
		}
		if copied < f.n {
			copied++
			if err := w.Add(at.Key, at.Value); err != nil {
				return err
			}
		}
		if err := m.Next(); err != nil {
			return err
		}
	}
	return nil
}
