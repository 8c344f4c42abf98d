package logentry

import (
	"bytes"
	"fmt"

	"github.com/klauspost/compress/s2"
)

// FormatPacked is the first byte of a compressed entry. It is followed by an S2 block that contains
// an entry in FormatEntry.
const FormatPacked = 3

const (
	packMin = 4 << 10  // smaller entries are not compressed: a disk writes a whole block anyway
	packMax = 64 << 20 // limits the memory that decompression allocates; real entries are far smaller
)

// Packer compresses entries before they are proposed. That shortens submissions, which wait until
// every byte of the entry is on the replicas' disks (docs/decisions/log-replication.md).
// The zero value is ready to use. A Packer is not safe for concurrent use.
type Packer struct{ scratch []byte }

// Pack returns a newly allocated, compressed form of data, or data itself if compression would save
// less than an eighth.
func (p *Packer) Pack(data []byte) []byte {
	if len(data) < packMin || len(data) > packMax {
		return data
	}
	if maxSize := 1 + s2.MaxEncodedLen(len(data)); cap(p.scratch) < maxSize {
		p.scratch = make([]byte, maxSize)
	}
	scratch := p.scratch[:cap(p.scratch)]
	scratch[0] = FormatPacked
	//lint:ignore SA1019 Nodes of earlier releases must be able to read the entry.
	packed := scratch[:1+len(s2.Encode(scratch[1:], data))]
	if len(packed) > len(data)-len(data)/8 {
		return data
	}
	return bytes.Clone(packed) // Raft retains the result, so it cannot share scratch
}

// unpack decompresses an entry in FormatPacked.
func unpack(data []byte) ([]byte, error) {
	if n, err := s2.DecodedLen(data[1:]); err == nil && n > packMax {
		return nil, fmt.Errorf("fsm: unpack entry: it would have %d bytes, and none has more than %d", n, packMax)
	}
	plain, err := s2.Decode(nil, data[1:])
	if err != nil {
		return nil, fmt.Errorf("fsm: unpack entry: %w", err)
	}
	return plain, nil
}
