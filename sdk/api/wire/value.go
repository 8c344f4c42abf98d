package wire

import (
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"hash/crc32"
	"io"
	"slices"
)

// Limits of the API on the size of a value, in bytes.
const (
	// MaxInline is the size of the largest value that is sent within a message. A larger one is
	// uploaded as a blob, in chunks of this size.
	MaxInline = 256 << 10
	// MaxPiece is the size of the largest piece of a worker's upload. It passes the 1 MiB that stock
	// proxies accept.
	MaxPiece = 3 * MaxInline
	// MaxValue is the size of the largest value.
	MaxValue = 64 << 20
)

// Upload splits a value into the chunks of a new blob, and calls put with each in order until one
// fails. put makes the PutChunk call, and may retry it because nodes accept a duplicate chunk.
// Upload returns the blob's random ID and its checksum: the SHA-256 of its chunks' SHA-256 sums.
func Upload(value []byte, put func(id []byte, index uint32, chunk []byte) error) (id, sum []byte, err error) {
	id = make([]byte, 16)
	_, _ = rand.Read(id) // never fails
	sums := sha256.New()
	var index uint32
	for chunk := range slices.Chunk(value, MaxInline) {
		if err := put(id, index, chunk); err != nil {
			return nil, nil, err
		}
		chunkSum := sha256.Sum256(chunk)
		sums.Write(chunkSum[:])
		index++
	}
	return id, sums.Sum(nil), nil
}

// Download assembles a stored value from ReadValue streams that may break. Each stream starts at
// the beginning of the value, so Download skips what earlier streams have delivered. Write fails if
// those bytes differ, as after a job's input was changed. The caller must check that the last
// stream was at least as long as Written.
type Download struct {
	// To receives each byte of the value once.
	To io.Writer
	// Written is the number of bytes that To has received.
	Written int

	skip int // bytes that the current stream has yet to repeat
	// The checksums of what To has received, and of what the current stream has repeated.
	writtenSum, repeatedSum uint32
}

// Restart must be called before the first Write of each new stream.
func (d *Download) Restart() {
	d.skip = d.Written
	d.repeatedSum = 0
}

// Write takes the next bytes of the current stream. It calls To only if some of them are new.
func (d *Download) Write(data []byte) (int, error) {
	skipped := min(d.skip, len(data))
	d.skip -= skipped
	d.repeatedSum = crc32.Update(d.repeatedSum, crc32.IEEETable, data[:skipped])
	if skipped > 0 && d.skip == 0 && d.repeatedSum != d.writtenSum {
		return 0, errors.New("the value has changed during its download: read it again")
	}
	if skipped == len(data) {
		return skipped, nil
	}
	fresh := data[skipped:]
	n, err := d.To.Write(fresh)
	if err == nil {
		n = len(fresh)
	}
	d.Written += n
	d.writtenSum = crc32.Update(d.writtenSum, crc32.IEEETable, fresh[:n])
	return skipped + n, err
}
