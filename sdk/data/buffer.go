package data

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"math/bits"
	"os"
	"sync"

	"github.com/cespare/xxhash/v2"
)

// division says to which bucket a key belongs: by its hash, or by its place between bounds.
type division struct {
	buckets int
	bounds  [][]byte // ascending, one less than the buckets; nil: by hash
}

// hashed reports whether the prefix of a place begins with its bucket.
func (d *division) hashed() bool { return d.bounds == nil && d.buckets > 1 }

// place is where a record is in the buffer, and what sorting looks at first: the bucket, if it is by hash, and the
// beginning of the key.
type place struct {
	prefix  uint64
	key     uint32 // where the key begins: the chunk, and the byte in it
	keySize uint32
}

// chunkBits says how large a chunk is: 1 MiB. A record that is larger has one of its own, which takes as many numbers as its
// size needs.
const (
	chunkBits = 20
	chunkSize = 1 << chunkBits
)

// buffer sorts records. What does not fit goes into files, sorted, and is merged at the end. It grows by chunks, so that
// nothing is copied.
type buffer struct {
	division
	chunks  [][]byte
	held    int64 // bytes of the chunks
	places  []place
	other   []place // for sorting
	spills  []*spill
	fetched byte // so that the compiler keeps what fetch reads
}

var (
	buffers = sync.Pool{New: func() any { return new(buffer) }}
	chunks  = sync.Pool{New: func() any { return new([chunkSize]byte) }}
)

func newBuffer(d division) *buffer {
	b := buffers.Get().(*buffer)
	b.division = d
	return b
}

// free gives the memory to the next task.
func (b *buffer) free() {
	for _, s := range b.spills {
		s.remove()
	}
	b.empty()
	b.spills, b.division = nil, division{}
	buffers.Put(b)
}

func (b *buffer) empty() {
	for _, c := range b.chunks {
		if cap(c) == chunkSize {
			chunks.Put((*[chunkSize]byte)(c[:chunkSize]))
		}
	}
	clear(b.chunks)
	b.chunks, b.places, b.held = b.chunks[:0], b.places[:0], 0
}

func (b *buffer) size() int64 { return b.held + int64(32*len(b.places)) }

// tail is the room behind the last record, as an empty slice.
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

// keep adds a record whose bucket depends on its whole key.
func (b *buffer) keep(record []byte, key, keySize int) {
	at, bucket := b.store(record)+uint32(key), 0
	stored := b.at(at, uint32(keySize))
	if b.hashed() {
		bucket = b.bucketOf(stored)
	}
	b.place(at, stored, bucket)
}

// store takes a record that was written to the tail, or from there into memory of its own, and
// returns where it begins.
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

// at is what begins at a place and has so many bytes.
func (b *buffer) at(key, size uint32) []byte {
	chunk := b.chunks[key>>chunkBits]
	start := key & (chunkSize - 1)
	return chunk[start : start+size]
}

// add appends one record.
func add[K, V any](b *buffer, keys codec[K], values codec[V], k *K, v *V) (err error) {
	to, err := keys.append(append(b.tail(), 0), k)
	if err != nil {
		return fmt.Errorf("write key: %w", err)
	}
	keySize := len(to) - 1
	to = sized(to, 0, keySize)
	end := len(to)
	if to, err = values.append(append(to, 0), v); err != nil {
		return fmt.Errorf("write value: %w", err)
	}
	to = sized(to, end, len(to)-end-1)
	if len(to) > recordMax {
		return fmt.Errorf("a record has %d bytes, more than %d: emit the address of a file in its place", len(to), recordMax)
	}
	b.keep(to, end-keySize, keySize)
	return nil
}

// sized puts the size before a text that follows the one byte left for it at start.
func sized(to []byte, start, size int) []byte {
	if size < 0x80 {
		to[start] = byte(size)
		return to
	}
	var head [binary.MaxVarintLen64]byte
	n := binary.PutUvarint(head[:], uint64(size))
	to = append(to, head[1:n]...) // for their number
	copy(to[start+n:], to[start+1:start+1+size])
	copy(to[start:], head[:n])
	return to
}

func (d *division) bucketOf(key []byte) int {
	bucket, _ := bits.Mul64(xxhash.Sum64(key), uint64(d.buckets))
	return int(bucket)
}

// place notes a stored key for sorting.
func (b *buffer) place(at uint32, key []byte, bucket int) {
	p := place{prefix: prefixOf(key), key: at, keySize: uint32(len(key))}
	if b.hashed() {
		p.prefix = uint64(bucket)<<56 | p.prefix>>8
	}
	b.places = append(b.places, p)
}

// writeTo writes all records, sorted, in their buckets, and empties the buffer.
func (b *buffer) writeTo(w *fileWriter) error {
	b.sort()
	bucket := 0
	for i, p := range b.places {
		if i%fetchedAhead == 0 {
			b.fetch(b.places[i:min(i+fetchedAhead, len(b.places))])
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

// fetchedAhead is how many records are fetched together.
const fetchedAhead = 64

// fetch brings the beginnings of records into the processor's cache. They lie all over the buffer: who copies one after the other waits for the
// memory each time, and this loop waits for many at once.
func (b *buffer) fetch(places []place) {
	const cacheLine = 64
	var sum byte
	for _, p := range places {
		chunk, at := b.chunks[p.key>>chunkBits], int(p.key&(chunkSize-1))
		sum += chunk[at] + chunk[min(at+cacheLine, len(chunk)-1)]
	}
	b.fetched = sum
}

// after reports whether a key belongs behind the bucket.
func (b *buffer) after(bucket int, prefix uint64, key []byte) bool {
	if b.bounds == nil {
		return int(prefix>>56) > bucket
	}
	return bytes.Compare(key, b.bounds[bucket]) >= 0
}

// spill is a file of this machine for what has no room in memory.
type spill struct {
	on   *os.File
	file Part
}

// newSpill writes a file by write.
func newSpill(write func(*fileWriter) error) (*spill, error) {
	on, err := os.CreateTemp("", "fanfold-spill-")
	if err != nil {
		return nil, err
	}
	_ = os.Remove(on.Name()) // goes with the process, whatever ends it; where that is not possible, remove does it
	w := newFileWriter(on, "spill")
	if err := write(w); err != nil {
		return nil, errors.Join(fmt.Errorf("write to the folder for temporary files: %w", err), on.Close())
	}
	return &spill{on, w.file}, nil
}

func (s *spill) remove() {
	_ = s.on.Close()
	_ = os.Remove(s.on.Name())
}

// Close is for the cursor; the file stays until remove.
func (s *spill) Close() error { return nil }

func (s *spill) Read(p []byte) (int, error) { return s.on.Read(p) }

func (s *spill) cursor(number int) (*cursor, error) {
	if _, err := s.on.Seek(0, 0); err != nil {
		return nil, err
	}
	return newCursor(s, s.file, number, 0), nil
}

// spill empties the buffer into a file.
func (b *buffer) spill() error {
	if len(b.places) == 0 {
		return nil
	}
	s, err := newSpill(b.writeTo)
	if err == nil {
		b.spills = append(b.spills, s)
	}
	return err
}

// finish writes all that was added. Where there are several spills, join writes what is merged of them.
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

// copyRecords writes a bucket's records as they are.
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
