package data

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math/bits"
	"os"
	"sync"
	"unsafe"

	"github.com/cespare/xxhash/v2"
)

// partitioner assigns keys to buckets, either by hash or by range.
type partitioner struct {
	buckets int
	// bounds holds the buckets-1 range boundaries in ascending order. It is nil for hash
	// partitioning.
	bounds [][]byte
}

// hashed reports whether keys are spread over several buckets by hash. If so, the first byte of a
// sortEntry's prefix is its bucket.
func (d *partitioner) hashed() bool { return d.bounds == nil && d.buckets > 1 }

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

// buffer is an external sort. It collects records in memory, spills them to sorted temporary files
// when its owner runs out of memory, and merges those files at the end. It grows by chunks, so
// growing copies no records.
type buffer struct {
	partitioner
	chunks [][]byte
	// held is the total size of the chunks in bytes.
	held    int64
	entries []sortEntry
	// scratch is working space for the radix sort.
	scratch []sortEntry
	spills  []*spill
	// prefetched keeps the compiler from removing the loads in prefetch.
	prefetched byte
}

var (
	buffers = sync.Pool{New: func() any { return new(buffer) }}
	chunks  = sync.Pool{New: func() any { return new([chunkSize]byte) }}
)

func newBuffer(d partitioner) *buffer {
	b := buffers.Get().(*buffer)
	b.partitioner = d
	return b
}

// free deletes the spill files and returns the buffer to the pool.
func (b *buffer) free() {
	for _, s := range b.spills {
		s.remove()
	}
	b.empty()
	b.spills, b.partitioner = nil, partitioner{}
	buffers.Put(b)
}

func (b *buffer) empty() {
	for _, c := range b.chunks {
		if cap(c) == chunkSize {
			chunks.Put((*[chunkSize]byte)(c[:chunkSize]))
		}
	}
	clear(b.chunks)
	b.chunks, b.entries, b.held = b.chunks[:0], b.entries[:0], 0
}

func (b *buffer) size() int64 { return b.held + int64(32*len(b.entries)) }

// tail returns the free space after the last record, as an empty slice to append to.
func (b *buffer) tail() []byte {
	if len(b.chunks) == 0 {
		b.newChunk()
	}
	last := b.chunks[len(b.chunks)-1]
	return last[len(last):len(last):cap(last)]
}

func (b *buffer) newChunk() {
	b.chunks = append(b.chunks, chunks.Get().(*[chunkSize]byte)[:0])
	b.held += chunkSize
}

// addRecord adds an encoded record whose bucket depends on its whole key. key is the offset of the
// key within record.
func (b *buffer) addRecord(record []byte, key, keySize int) {
	at, bucket := b.store(record)+uint32(key), 0
	stored := b.at(at, uint32(keySize))
	if b.hashed() {
		bucket = b.bucketOf(stored)
	}
	b.addEntry(at, stored, bucket)
}

// store commits a record that was appended to tail, and returns its offset in the buffer. If the
// record outgrew the tail, append has reallocated it, and it goes into a new chunk.
func (b *buffer) store(record []byte) uint32 {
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
func (b *buffer) at(key, size uint32) []byte {
	chunk := b.chunks[key>>chunkBits]
	start := key & (chunkSize - 1)
	return chunk[start : start+size]
}

// encoder appends the encoding of the value that v points to.
type encoder = func(to []byte, v unsafe.Pointer) ([]byte, error)

// add encodes the key at k and the value at v, and adds them to the buffer as one record.
func (b *buffer) add(appendKey, appendValue encoder, k, v unsafe.Pointer) error {
	to, err := appendKey(append(b.tail(), 0), k)
	if err != nil {
		return fmt.Errorf("write key: %w", err)
	}
	keySize := len(to) - 1
	to = putLength(to, 0, keySize)
	end := len(to)
	if to, err = appendValue(append(to, 0), v); err != nil {
		return fmt.Errorf("write value: %w", err)
	}
	to = putLength(to, end, len(to)-end-1)
	if len(to) > maxRecord {
		return fmt.Errorf("a record has %d bytes, more than %d: emit the address of a file in its place", len(to), maxRecord)
	}
	b.addRecord(to, end-keySize, keySize)
	return nil
}

// putLength writes size as a uvarint at to[start], where the caller has reserved one byte. If the
// uvarint is longer, it shifts the size bytes that follow.
func putLength(to []byte, start, size int) []byte {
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

func (d *partitioner) bucketOf(key []byte) int {
	bucket, _ := bits.Mul64(xxhash.Sum64(key), uint64(d.buckets))
	return int(bucket)
}

// addEntry registers a stored key for sorting.
func (b *buffer) addEntry(at uint32, key []byte, bucket int) {
	p := sortEntry{prefix: prefixOf(key), key: at, keySize: uint32(len(key))}
	if b.hashed() {
		p.prefix = uint64(bucket)<<56 | p.prefix>>8
	}
	b.entries = append(b.entries, p)
}

// writeTo sorts the records, writes them bucket by bucket, and empties the buffer.
func (b *buffer) writeTo(w *fileWriter) error {
	b.sort()
	bucket := 0
	for i, p := range b.entries {
		if i%prefetchBatch == 0 {
			b.prefetch(b.entries[i:min(i+prefetchBatch, len(b.entries))])
		}
		key := b.at(p.key, p.keySize)
		for bucket < b.buckets-1 && b.after(bucket, p.prefix, key) {
			bucket++
			if err := w.endBucket(); err != nil {
				return err
			}
		}
		chunk, at := b.chunks[p.key>>chunkBits], p.key&(chunkSize-1)
		end := at + p.keySize
		size, n := binary.Uvarint(chunk[end:])
		start := at - uint32(bits.Len32(p.keySize|1)+6)/7
		if err := w.addRecord(chunk[start : end+uint32(n)+uint32(size)]); err != nil {
			return err
		}
	}
	for ; bucket < b.buckets; bucket++ {
		if err := w.endBucket(); err != nil {
			return err
		}
	}
	b.empty()
	return nil
}

// prefetchBatch is how many records are prefetched together.
const prefetchBatch = 64

// prefetch loads the first bytes of records into the CPU cache. Sorted records are scattered over
// the buffer, so copying them one by one would stall on each cache miss. This loop overlaps the
// misses.
func (b *buffer) prefetch(places []sortEntry) {
	const cacheLine = 64
	var sum byte
	for _, p := range places {
		chunk, at := b.chunks[p.key>>chunkBits], int(p.key&(chunkSize-1))
		sum += chunk[at] + chunk[min(at+cacheLine, len(chunk)-1)]
	}
	b.prefetched = sum
}

// after reports whether a key belongs to a later bucket than the given one.
func (b *buffer) after(bucket int, prefix uint64, key []byte) bool {
	if b.bounds == nil {
		return int(prefix>>56) > bucket
	}
	return bytes.Compare(key, b.bounds[bucket]) >= 0
}

// spill is a local temporary file of sorted records that did not fit in memory.
type spill struct {
	temp *os.File
	file Part
}

// newSpill creates a spill file and calls write to fill it.
func newSpill(write func(*fileWriter) error) (*spill, error) {
	on, err := os.CreateTemp("", "fanfold-spill-")
	if err != nil {
		return nil, err
	}
	// Unlink the open file, so that it disappears even if the process is killed. On systems that do
	// not allow this, remove deletes it.
	_ = os.Remove(on.Name())
	w := newFileWriter(on, "spill")
	if err := write(w); err != nil {
		return nil, errors.Join(fmt.Errorf("write to the folder for temporary files: %w", err), on.Close())
	}
	return &spill{on, w.file}, nil
}

func (s *spill) remove() {
	_ = s.temp.Close()
	_ = os.Remove(s.temp.Name())
}

// Close does nothing, so that closing a cursor leaves the file open until remove.
func (s *spill) Close() error { return nil }

func (s *spill) Read(p []byte) (int, error) { return s.temp.Read(p) }

func (s *spill) cursor(number int) (*cursor, error) {
	if _, err := s.temp.Seek(0, 0); err != nil {
		return nil, err
	}
	return newCursor(s, s.file, number, 0), nil
}

// spill writes the buffered records to a spill file and empties the buffer.
func (b *buffer) spill() error {
	if len(b.entries) == 0 {
		return nil
	}
	s, err := newSpill(b.writeTo)
	if err == nil {
		b.spills = append(b.spills, s)
	}
	return err
}

// finish writes all added records in sorted order. If the buffer has spilled, finish merges the
// spill files and calls join to write each merged bucket.
func (b *buffer) finish(w *fileWriter, join func(*merger, *fileWriter) error) error {
	if len(b.spills) == 0 {
		return b.writeTo(w)
	}
	if err := b.spill(); err != nil {
		return err
	}
	var cursors []*cursor
	for i, s := range b.spills {
		c, err := s.cursor(i)
		if err != nil {
			return err
		}
		cursors = append(cursors, c)
	}
	m := newMerger(cursors)
	for range b.buckets {
		if err := m.nextBucket(); err != nil {
			return err
		}
		if err := join(m, w); err != nil {
			return err
		}
		if err := w.endBucket(); err != nil {
			return err
		}
	}
	return nil
}

// copyRecords writes the rest of the merger's current bucket unchanged.
func copyRecords(m *merger, w *fileWriter) error {
	for c := m.first(); c != nil; c = m.first() {
		if err := w.addRecord(c.record); err != nil {
			return err
		}
		if err := m.next(); err != nil {
			return err
		}
	}
	return nil
}
