package backup

import (
	"encoding/binary"
	"fmt"
	"io"
	"time"
)

// Change is an applied log entry. A sequence of them is a node's response to a continuous backup,
// and the content of a file of kind Changes. Each is encoded as:
//
//	index, term, append time (Unix ms), 8 bytes each; length, 4 bytes; data
type Change struct {
	Index, Term uint64
	At          time.Time
	Data        []byte // empty for an entry internal to Raft
}

const changeHead = 3*8 + 4

// Append appends a change to b.
func (c Change) Append(b []byte) []byte {
	b = binary.BigEndian.AppendUint64(b, c.Index)
	b = binary.BigEndian.AppendUint64(b, c.Term)
	b = binary.BigEndian.AppendUint64(b, uint64(c.At.UnixMilli()))
	b = binary.BigEndian.AppendUint32(b, uint32(len(c.Data)))
	return append(b, c.Data...)
}

const (
	// ChangesEnough is the size at which a response, and so a file, ends.
	ChangesEnough = 16 << 20
	// maxChangesBytes leaves room for the largest entry after ChangesEnough.
	maxChangesBytes = ChangesEnough + 80<<20
)

// ReadChanges reads all changes in r. They must follow the given index without a gap.
func ReadChanges(r io.Reader, after uint64) (all []Change, err error) {
	b, err := io.ReadAll(io.LimitReader(r, maxChangesBytes+1))
	if err != nil {
		return nil, err
	}
	if len(b) > maxChangesBytes {
		return nil, fmt.Errorf("%w (more than %d bytes of changes)", ErrDamaged, maxChangesBytes)
	}
	for len(b) > 0 {
		if len(b) < changeHead || uint64(binary.BigEndian.Uint32(b[24:])) > uint64(len(b)-changeHead) {
			return nil, fmt.Errorf("%w (the change after entry %d is truncated)", ErrDamaged, after)
		}
		end := changeHead + int(binary.BigEndian.Uint32(b[24:]))
		c := Change{binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:]), time.UnixMilli(int64(binary.BigEndian.Uint64(b[16:]))).UTC(), b[changeHead:end]}
		after++
		if c.Index != after {
			return nil, fmt.Errorf("%w (found entry %d, expected %d)", ErrDamaged, c.Index, after)
		}
		all, b = append(all, c), b[end:]
	}
	return all, nil
}
