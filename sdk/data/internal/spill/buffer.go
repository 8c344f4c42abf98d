package spill

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/bits"
	"sync"
	"unsafe"
)

// sortEntry locates a record in the buffer. prefix is what the sort compares first: the bucket,
// under hash partitioning, followed by the first bytes of the key.
type sortEntry struct {
	prefix uint64
	// key is the offset of the key: the chunk number in the high bits, the byte in the low ones.
	key     uint32
	keySize uint32
}

// The buffer allocates memory in chunks of 1 MiB. A larger record gets a chunk of its own, which
// uses up as many chunk numbers as its size requires.
const (
	chunkBits = 20
	chunkSize = 1 << chunkBits
)

// Buffer is an external sort. It collects records in memory, spills them to sorted temporary files
// when its owner runs out of memory, and merges those files at the end. It grows by chunks, so
// growing copies no records.
type Buffer struct {
	Partitioner
	// Combiner, if set, merges the records of each key whenever the buffer is written.
	Combiner Combiner
	chunks   [][]byte
	// held is the total size of the chunks in bytes.
	held    int64
	entries []sortEntry
	// scratch is working space for the radix sort.
	scratch []sortEntry
	spills  []*File
	// prefetched keeps the compiler from removing the loads in prefetch.
	prefetched byte
}

// Combiner merges the values of one key.
type Combiner interface {
	// AddValue adds an encoded value to the sum, or starts a new sum with the first value of a key.
	AddValue(key, value []byte, first bool) error
	// WriteSum writes the sum as a record.
	WriteSum(w *Writer, key []byte) error
}

var (
	buffers = sync.Pool{New: func() any { return new(Buffer) }}
	chunks  = sync.Pool{New: func() any { return new([chunkSize]byte) }}
)

// NewBuffer returns an empty buffer, which the caller must free.
func NewBuffer(d Partitioner) *Buffer {
	b := buffers.Get().(*Buffer)
	b.Partitioner = d
	return b
}

// Free deletes the spill files and returns the buffer to the pool.
func (b *Buffer) Free() {
	for _, s := range b.spills {
		s.Remove()
	}
	b.empty()
	b.spills, b.Partitioner, b.Combiner = nil, Partitioner{}, nil
	buffers.Put(b)
}

func (b *Buffer) empty() {
	for _, c := range b.chunks {
		if cap(c) == chunkSize {
			chunks.Put((*[chunkSize]byte)(c[:chunkSize]))
		}
	}
	clear(b.chunks)
	b.chunks, b.entries = b.chunks[:0], b.entries[:0]
	b.held = 0
}

// Size returns the buffer's memory use in bytes, including the space needed for sorting.
func (b *Buffer) Size() int64 { return b.held + int64(32*len(b.entries)) }

// Tail returns the free space after the last record, as an empty slice to append to.
func (b *Buffer) Tail() []byte {
	if len(b.chunks) == 0 {
		b.newChunk()
	}
	last := b.chunks[len(b.chunks)-1]
	return last[len(last):len(last):cap(last)]
}

func (b *Buffer) newChunk() {
	b.chunks = append(b.chunks, chunks.Get().(*[chunkSize]byte)[:0])
	b.held += chunkSize
}

// addRecord adds an encoded record whose bucket depends on its whole key. key is the offset of the
// key within record.
func (b *Buffer) addRecord(record []byte, key, keySize int) {
	at, bucket := b.store(record)+uint32(key), 0
	stored := b.at(at, uint32(keySize))
	if b.Hashed() {
		bucket = b.BucketOf(stored)
	}
	b.addEntry(at, stored, bucket)
}

// AddToBucket adds a record that the caller has encoded by appending to Tail. key is the offset of
// the key within record. The bucket is ignored unless the buffer is Hashed.
func (b *Buffer) AddToBucket(bucket int, record []byte, key, keySize int) {
	at := b.store(record) + uint32(key)
	b.addEntry(at, b.at(at, uint32(keySize)), bucket)
}

// store commits a record that was appended to Tail, and returns its offset in the buffer. If the
// record outgrew the tail, append has reallocated it, and it goes into a new chunk.
func (b *Buffer) store(record []byte) uint32 {
	last := len(b.chunks) - 1
	start := len(b.chunks[last])
	switch {
	case len(record) <= cap(b.chunks[last])-start:
		b.chunks[last] = b.chunks[last][:start+len(record)]
	case len(record) <= chunkSize:
		b.newChunk()
		last, start = last+1, 0
		b.chunks[last] = append(b.chunks[last], record...)
	default:
		last, start = last+1, 0
		b.chunks = append(b.chunks, record[:len(record):len(record)])
		b.held += int64(len(record))
		for range len(record) / chunkSize {
			b.chunks = append(b.chunks, nil)
		}
	}
	return uint32(last<<chunkBits + start)
}

// at returns the size bytes at offset key.
func (b *Buffer) at(key, size uint32) []byte {
	chunk := b.chunks[key>>chunkBits]
	start := key & (chunkSize - 1)
	return chunk[start : start+size]
}

// encoder appends the encoding of the value that v points to.
type encoder = func(to []byte, v unsafe.Pointer) ([]byte, error)

// Add encodes the key at k and the value at v, and adds them to the buffer as one record.
func (b *Buffer) Add(appendKey, appendValue encoder, k, v unsafe.Pointer) error {
	to, err := appendKey(append(b.Tail(), 0), k)
	if err != nil {
		return fmt.Errorf("write key: %w", err)
	}
	keySize := len(to) - 1
	to = PutLength(to, 0, keySize)
	end := len(to)
	if to, err = appendValue(append(to, 0), v); err != nil {
		return fmt.Errorf("write value: %w", err)
	}
	to = PutLength(to, end, len(to)-end-1)
	if len(to) > maxRecord {
		return errTooLarge(len(to))
	}
	b.addRecord(to, end-keySize, keySize)
	return nil
}

// PutLength writes size as a uvarint at to[start], where the caller has reserved one byte. If the
// uvarint is longer, it shifts the size bytes that follow.
func PutLength(to []byte, start, size int) []byte {
	if size < 0x80 {
		to[start] = byte(size)
		return to
	}
	var head [binary.MaxVarintLen64]byte
	n := binary.PutUvarint(head[:], uint64(size))
	// Extend the slice by the extra bytes; their content is overwritten.
	to = append(to, head[1:n]...)
	copy(to[start+n:], to[start+1:start+1+size])
	copy(to[start:], head[:n])
	return to
}

// addEntry registers a stored key for sorting.
func (b *Buffer) addEntry(at uint32, key []byte, bucket int) {
	p := sortEntry{prefix: prefixOf(key), key: at, keySize: uint32(len(key))}
	if b.Hashed() {
		p.prefix = uint64(bucket)<<56 | p.prefix>>8
	}
	b.entries = append(b.entries, p)
}

// writeTo sorts the records, writes them bucket by bucket, and empties the buffer.
func (b *Buffer) writeTo(w *Writer) error {
	b.sort()
	bucket, first := 0, true
	for i, p := range b.entries {
		if i%prefetchBatch == 0 {
			b.prefetch(b.entries[i:min(i+prefetchBatch, len(b.entries))])
		}
		key := b.at(p.key, p.keySize)
		for bucket < b.Buckets-1 && b.after(bucket, p.prefix, key) {
			bucket++
			if err := w.EndBucket(); err != nil {
				return err
			}
		}
		chunk, at := b.chunks[p.key>>chunkBits], p.key&(chunkSize-1)
		end := at + p.keySize
		size, n := binary.Uvarint(chunk[end:])
		start := at - uint32(bits.Len32(p.keySize|1)+6)/7
		record := chunk[start : end+uint32(n)+uint32(size)]
		last := b.Combiner == nil || !b.hasKey(i+1, p.prefix, key)
		var err error
		if first && last {
			err = w.addRecord(record)
		} else if err = b.Combiner.AddValue(key, record[len(record)-int(size):], first); err == nil && last {
			err = b.Combiner.WriteSum(w, key)
		}
		if err != nil {
			return err
		}
		first = last
	}
	for ; bucket < b.Buckets; bucket++ {
		if err := w.EndBucket(); err != nil {
			return err
		}
	}
	b.empty()
	return nil
}

// hasKey reports whether entry i exists and has the given key.
func (b *Buffer) hasKey(i int, prefix uint64, key []byte) bool {
	return i < len(b.entries) && b.entries[i].prefix == prefix && bytes.Equal(b.at(b.entries[i].key, b.entries[i].keySize), key)
}

// prefetchBatch is how many records are prefetched together.
const prefetchBatch = 64

// prefetch loads the first bytes of records into the CPU cache. Sorted records are scattered over
// the buffer, so copying them one by one would stall on each cache miss. This loop overlaps the
// misses.
func (b *Buffer) prefetch(places []sortEntry) {
	const cacheLine = 64
	var sum byte
	for _, p := range places {
		chunk, at := b.chunks[p.key>>chunkBits], int(p.key&(chunkSize-1))
		sum += chunk[at] + chunk[min(at+cacheLine, len(chunk)-1)]
	}
	b.prefetched = sum
}

// after reports whether a key belongs to a later bucket than the given one.
func (b *Buffer) after(bucket int, prefix uint64, key []byte) bool {
	if b.Bounds == nil {
		return int(prefix>>56) > bucket
	}
	return bytes.Compare(key, b.Bounds[bucket]) >= 0
}

// Spill writes the buffered records to a spill file and empties the buffer.
func (b *Buffer) Spill() error {
	if len(b.entries) == 0 {
		return nil
	}
	s, err := NewFile(b.writeTo)
	if err == nil {
		b.spills = append(b.spills, s)
	}
	return err
}

// Finish writes all added records in sorted order. If the buffer has spilled, Finish merges the
// spill files and calls join to write each merged bucket.
func (b *Buffer) Finish(w *Writer, join func(*Merger, *Writer) error) error {
	if len(b.spills) == 0 {
		return b.writeTo(w)
	}
	if err := b.Spill(); err != nil {
		return err
	}
	var cursors []*Cursor
	for i, s := range b.spills {
		c, err := s.Cursor(i)
		if err != nil {
			return err
		}
		cursors = append(cursors, c)
	}
	return NewMerger(cursors).WriteBuckets(w, b.Buckets, join)
}

// CopyRecords writes the rest of the merger's current bucket unchanged.
func CopyRecords(m *Merger, w *Writer) error {
	for c := m.First(); c != nil; c = m.First() {
		if err := w.addRecord(c.Record); err != nil {
			return err
		}
		if err := m.Next(); err != nil {
			return err
		}
	}
	return nil
}
