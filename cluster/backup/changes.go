package backup

import (
	"encoding/binary"
	"fmt"
	"io"
	"time"
)

// Change is an entry of the log that was applied. One after another they are what a node answers to who follows its log, and the
// content of a file of Changes:
//
//	index, term, when it was appended (unix ms), each 8 bytes; length, 4 bytes; that many bytes
type Change struct {
	Index, Term uint64
	At          time.Time
	Data        []byte // empty: it concerns Raft alone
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
	// ChangesEnough ends an answer, and so a file.
	ChangesEnough = 16 << 20
	// changesMax has room for the largest entry behind these.
	changesMax = ChangesEnough + 80<<20
)

// ReadChanges reads those that follow an index, without a gap, to the end of r.
func ReadChanges(r io.Reader, after uint64) (all []Change, err error) {
	b, err := io.ReadAll(io.LimitReader(r, changesMax+1))
	if err != nil {
		return nil, err
	}
	if len(b) > changesMax {
		return nil, fmt.Errorf("%w (more than %d bytes of changes)", ErrDamaged, changesMax)
	}
	for len(b) > 0 {
		if len(b) < changeHead || uint64(binary.BigEndian.Uint32(b[24:])) > uint64(len(b)-changeHead) {
			return nil, fmt.Errorf("%w (the change after entry %d is truncated)", ErrDamaged, after)
		}
		end := changeHead + int(binary.BigEndian.Uint32(b[24:]))
		c := Change{binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:]), time.UnixMilli(int64(binary.BigEndian.Uint64(b[16:]))).UTC(), b[changeHead:end]}
		if after++; c.Index != after {
			return nil, fmt.Errorf("%w (found entry %d, expected %d)", ErrDamaged, c.Index, after)
		}
		all, b = append(all, c), b[end:]
	}
	return all, nil
}
