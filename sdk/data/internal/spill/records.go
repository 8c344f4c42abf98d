package spill

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math"

	"github.com/fanfold/fanfold/sdk"
	"github.com/klauspost/compress/s2"
)

// A record file consists of consecutive buckets, each of which holds key-value records in key
// order. A bucket is a sequence of blocks. A block's checksum also covers the file's name and the
// block's offset, so a misplaced block is detected like a flipped bit:
//
//	block:  checksum u32, raw size u32, stored size u32, stored bytes
//	record: key size uvarint, key, value size uvarint, value
//
// The stored bytes are compressed with s2, unless that saves too little. The size and row count of
// each bucket are kept outside the file, in its [Part], so truncation is detected too.

// Part describes a record file. It has the fields of data.Part, so that each converts to the
// other.
type Part struct {
	Format       int
	Name         string
	Sizes, Rows  []int64 // per bucket
	Keys, Values string  // schemas, which this package does not interpret
}

// NewestFormat is the newest version of the file layout and of the key and value encodings.
const NewestFormat = 2

const (
	blockSize   = 64 << 10
	blockHeader = 12
	// maxRecord limits the encoded size of a key with its value.
	maxRecord = 256 << 20
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func blockChecksum(name string, at int64, header, stored []byte) uint32 {
	var place [8]byte
	binary.LittleEndian.PutUint64(place[:], uint64(at))
	sum := crc32.Update(crc32.Checksum([]byte(name), castagnoli), castagnoli, place[:])
	return crc32.Update(crc32.Update(sum, castagnoli, header), castagnoli, stored)
}

// Writer writes a record file. The caller must add the records in order.
type Writer struct {
	to       io.Writer
	Part     Part
	at       int64
	RawBytes int64 // bytes before compression
	// size and rows are those of the current bucket.
	size, rows  int64
	raw, stored []byte
	// After many incompressible bytes in a row, compression rests until RawBytes reaches nextTry.
	incompressible, nextTry int64
}

// NewWriter starts a file. The name becomes part of the checksums.
func NewWriter(to io.Writer, name string) *Writer {
	return &Writer{to: to, Part: Part{Format: 1, Name: name}, raw: make([]byte, 0, blockSize+blockSize/4)}
}

// SetSchemas records the file's key and value schemas. A file without schemas keeps format 1, which
// all releases can read.
func (w *Writer) SetSchemas(keys, values string) {
	w.Part.Keys, w.Part.Values = keys, values
	if keys != "" || values != "" {
		w.Part.Format = NewestFormat
	}
}

// Add appends a record to the current bucket.
func (w *Writer) Add(key, value []byte) error {
	if size := len(key) + len(value); size > maxRecord {
		return errTooLarge(size)
	}
	w.raw = appendRecord(w.raw, key, value)
	return w.added()
}

func errTooLarge(size int) error {
	return sdk.Permanent(fmt.Errorf("a record has %d bytes, more than %d: emit the path of a file instead, or several rows with data.Group", size, maxRecord))
}

// addRecord is like Add for a record that is already encoded.
func (w *Writer) addRecord(record []byte) error {
	w.raw = append(w.raw, record...)
	return w.added()
}

func (w *Writer) added() error {
	w.rows++
	if len(w.raw) < blockSize {
		return nil
	}
	return w.flush()
}

func appendRecord(to, key, value []byte) []byte {
	to = append(binary.AppendUvarint(to, uint64(len(key))), key...)
	return append(binary.AppendUvarint(to, uint64(len(value))), value...)
}

func (w *Writer) flush() error {
	if len(w.raw) == 0 {
		return nil
	}
	if need := blockHeader + s2.MaxEncodedLen(len(w.raw)); cap(w.stored) < need {
		w.stored = make([]byte, need)
	}
	block := w.stored[:cap(w.stored)]
	stored := w.raw
	if w.incompressible < 2*blockSize || w.RawBytes >= w.nextTry {
		//lint:ignore SA1019 Workers of earlier releases must be able to read the file.
		stored, w.nextTry = s2.Encode(block[blockHeader:], w.raw), w.RawBytes+16*blockSize
	}
	if len(stored) >= len(w.raw)-len(w.raw)/16 {
		stored = block[blockHeader : blockHeader+copy(block[blockHeader:], w.raw)]
		w.incompressible += int64(len(w.raw))
	} else {
		w.incompressible = 0
	}
	block = block[:blockHeader+len(stored)]
	binary.LittleEndian.PutUint32(block[4:], uint32(len(w.raw)))
	binary.LittleEndian.PutUint32(block[8:], uint32(len(stored)))
	binary.LittleEndian.PutUint32(block, blockChecksum(w.Part.Name, w.at, block[4:blockHeader], stored))
	w.RawBytes += int64(len(w.raw))
	w.raw = w.raw[:0]
	n, err := w.to.Write(block)
	w.at += int64(n)
	w.size += int64(n)
	return err
}

// EndBucket finishes the current bucket and starts the next.
func (w *Writer) EndBucket() error {
	err := w.flush()
	w.Part.Sizes = append(w.Part.Sizes, w.size)
	w.Part.Rows = append(w.Part.Rows, w.rows)
	w.size, w.rows = 0, 0
	return err
}

// Cursor reads the records of one file. nextBucket advances to the first record of the next bucket,
// and next to the following record within it.
type Cursor struct {
	from io.ReadCloser
	in   io.Reader
	Part Part
	// Number is the file's index among those being merged. It breaks ties between equal keys.
	Number int
	bucket int
	at     int64
	// rows is the number of unread records in the bucket, and end is the offset where the bucket
	// ends.
	rows int64
	end  int64

	raw, stored []byte
	// left is the unread part of raw.
	left []byte

	// The reader may set Invalid to make the next bucket fail, Convert to re-encode every value, and
	// ConvertKey to re-encode every key in a way that keeps their order.
	Invalid                            error
	Convert, ConvertKey                func(to, stored []byte) ([]byte, error)
	convertedKey, converted, rewritten []byte

	// Key and Value are those of the current record, and are valid until the cursor advances.
	// Prefix holds the first eight bytes of Key, which decide most comparisons.
	Prefix     uint64
	Key, Value []byte
	// Record is the encoded form of Key and Value.
	Record []byte
	// done is set at the end of the bucket.
	done bool
}

// NewCursor returns a cursor over from, which must be positioned at the start of the given bucket
// of f.
func NewCursor(from io.ReadCloser, f Part, number, bucket int) *Cursor {
	c := &Cursor{from: from, in: from, Part: f, Number: number, bucket: bucket - 1}
	if _, inMemory := from.(io.ByteReader); !inMemory {
		c.in = bufio.NewReaderSize(from, 16<<10)
	}
	for _, size := range f.Sizes[:bucket] {
		c.at += size
	}
	c.end = c.at
	return c
}

func (c *Cursor) nextBucket() error {
	if c.Part.Format < 1 || c.Part.Format > NewestFormat {
		return fmt.Errorf("%s has format %d, which a newer release wrote: upgrade this application",
			c.Part.Name, c.Part.Format)
	}
	if c.Invalid != nil {
		return c.Invalid
	}
	c.bucket++
	if c.bucket >= len(c.Part.Sizes) || c.bucket >= len(c.Part.Rows) {
		return c.Damaged("has no bucket %d", c.bucket)
	}
	c.rows = c.Part.Rows[c.bucket]
	c.end += c.Part.Sizes[c.bucket]
	return c.next()
}

// next advances to the next record, or sets done at the end of the bucket.
func (c *Cursor) next() error {
	if c.rows == 0 {
		if len(c.left) > 0 || c.at != c.end {
			return c.Damaged("has more in bucket %d than was written", c.bucket)
		}
		c.done = true
		c.Key, c.Value, c.Record = nil, nil, nil
		return nil
	}
	c.done = false
	if len(c.left) == 0 {
		if err := c.load(); err != nil {
			return err
		}
	}
	key, n := binary.Uvarint(c.left)
	if n <= 0 || key > uint64(len(c.left)-n) {
		return c.Damaged("has a corrupt record")
	}
	end := n + int(key)
	value, m := binary.Uvarint(c.left[end:])
	if m <= 0 || value > uint64(len(c.left)-end-m) {
		return c.Damaged("has a corrupt record")
	}
	whole := end + m + int(value)
	c.Key, c.Value, c.Record = c.left[n:end], c.left[end+m:whole], c.left[:whole]
	c.Prefix = prefixOf(c.Key)
	c.left = c.left[whole:]
	c.rows--
	if c.Convert != nil || c.ConvertKey != nil {
		return c.ConvertRecord()
	}
	return nil
}

// ConvertRecord re-encodes the current record. next calls it for every record.
func (c *Cursor) ConvertRecord() (err error) {
	if c.ConvertKey != nil {
		if c.convertedKey, err = c.ConvertKey(c.convertedKey[:0], c.Key); err != nil {
			return err
		}
		c.Key = c.convertedKey
		c.Prefix = prefixOf(c.Key)
	}
	if c.Convert != nil {
		if c.converted, err = c.Convert(c.converted[:0], c.Value); err != nil {
			return err
		}
		c.Value = c.converted
	}
	if size := len(c.Key) + len(c.Value); size > maxRecord {
		return errTooLarge(size)
	}
	c.rewritten = appendRecord(c.rewritten[:0], c.Key, c.Value)
	c.Record = c.rewritten
	return nil
}

// prefixOf returns the first eight bytes of key, padded with zeros, as an integer that sorts like
// them.
func prefixOf(key []byte) uint64 {
	if len(key) >= 8 {
		return binary.BigEndian.Uint64(key)
	}
	// Read past the end of the key, and mask off the extra bytes.
	if cap(key) >= 8 {
		return binary.BigEndian.Uint64(key[:8]) &^ (math.MaxUint64 >> (8 * len(key)))
	}
	var p uint64
	for i, b := range key {
		p |= uint64(b) << (56 - 8*i)
	}
	return p
}

// load reads, verifies and decompresses the next block.
func (c *Cursor) load() error {
	var header [blockHeader]byte
	if c.at >= c.end {
		return c.Damaged("has fewer records in bucket %d than were written", c.bucket)
	}
	if _, err := io.ReadFull(c.in, header[:]); err != nil {
		return c.broken(err)
	}
	raw, stored := binary.LittleEndian.Uint32(header[4:]), binary.LittleEndian.Uint32(header[8:])
	if int64(stored) > c.end-c.at-blockHeader || raw > maxRecord+2*blockSize || stored > raw {
		return c.Damaged("has a corrupt block at byte %d", c.at)
	}
	if cap(c.stored) < int(stored) {
		c.stored = make([]byte, max(stored, min(2*stored, blockSize+blockSize/4)))
	}
	c.stored = c.stored[:stored]
	if _, err := io.ReadFull(c.in, c.stored); err != nil {
		return c.broken(err)
	}
	if blockChecksum(c.Part.Name, c.at, header[4:], c.stored) != binary.LittleEndian.Uint32(header[:]) {
		return c.Damaged("has a checksum mismatch at byte %d", c.at)
	}
	c.at += blockHeader + int64(stored)
	if raw == stored {
		c.raw, c.stored = c.stored, c.raw
		c.left = c.raw
		return nil
	}
	if cap(c.raw) < int(raw) {
		c.raw = make([]byte, max(raw, min(2*raw, blockSize+blockSize/4)))
	}
	plain, err := s2.Decode(c.raw[:cap(c.raw)], c.stored)
	if err != nil || len(plain) != int(raw) {
		return c.Damaged("has a corrupt block at byte %d", c.at)
	}
	c.raw, c.left = plain, plain
	return nil
}

func (c *Cursor) close() error { return c.from.Close() }

// ErrDamaged marks a file whose content differs from what was written.
var ErrDamaged = errors.New("damaged file")

// FileError is an error in one of several merged files.
type FileError struct {
	Name string
	Err  error
}

func (e *FileError) Error() string { return e.Err.Error() }
func (e *FileError) Unwrap() error { return e.Err }

// Damaged returns an error that reports the cursor's file as damaged.
func (c *Cursor) Damaged(format string, args ...any) error {
	return &FileError{c.Part.Name, fmt.Errorf("%w: %s %s", ErrDamaged, c.Part.Name, fmt.Sprintf(format, args...))}
}

// broken wraps a read error. An early end of file counts as damage.
func (c *Cursor) broken(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return c.Damaged("is truncated at byte %d", c.at)
	}
	return &FileError{c.Part.Name, fmt.Errorf("read %s: %w", c.Part.Name, err)}
}
