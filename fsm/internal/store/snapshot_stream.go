package store

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"

	"github.com/fanfold/fanfold/fsm/internal/record"
)

// A snapshot stream is a header, blocks of sorted keys, and a trailer. Each block has a CRC-32C,
// and the trailer has the number of keys and the state hash. All are verified before the state is
// used.
//
//	header   "FANFOLD" version, then as one block: index, term, configuration index, configuration
//	block    length u32, CRC-32C u32, that many bytes: (key length, key, value length, value)*
//	trailer  length 0 u32, then as one block: number of keys, state hash
const (
	snapshotMagic = "FANFOLD\x01"
	blockTarget   = 256 << 10
	maxBlockBytes = 16 << 20
)

// ErrSnapshot is returned for a snapshot that is damaged, truncated or of another version.
var ErrSnapshot = errors.New("fsm: the snapshot is damaged: nothing of it was used; have the leader send it again")

// SnapshotMeta is the position of a state in the Raft log, and the configuration in force there.
type SnapshotMeta struct {
	Index, Term        uint64
	Configuration      []byte
	ConfigurationIndex uint64
}

// EncodeConfiguration returns the value of record.KeyConf.
func EncodeConfiguration(index uint64, configuration []byte) []byte {
	e := record.NewEncoder(len(configuration) + 16)
	e.Uint(index)
	e.Bytes(configuration)
	return e
}

// Configuration returns the stored Raft configuration and its log index, which is 0 if there is
// none.
func (r Reader) Configuration() (index uint64, configuration []byte) {
	if b := r.Get(record.KeyConf()); b != nil {
		return DecodeConfiguration(b)
	}
	return 0, nil
}

// DecodeConfiguration is the inverse of EncodeConfiguration.
func DecodeConfiguration(b []byte) (index uint64, configuration []byte) {
	d := record.NewDecoder("configuration", b)
	index, configuration = d.Uint(), d.Bytes()
	d.End()
	return index, configuration
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// WriteStream writes all keys except those with the given tags.
func (r Reader) WriteStream(w io.Writer, meta SnapshotMeta, without ...byte) (err error) {
	defer record.Catch(&err)
	bw := bufio.NewWriterSize(w, 64<<10)
	bw.WriteString(snapshotMagic)
	h := record.NewEncoder(len(meta.Configuration) + 32)
	h.Uint(meta.Index)
	h.Uint(meta.Term)
	h.Uint(meta.ConfigurationIndex)
	h.Bytes(meta.Configuration)
	writeBlock(bw, h)
	var count uint64
	var block []byte
	hash := newStateHash()
	r.Scan([]byte{0}, []byte{0xff}, func(k, v []byte) bool {
		if slices.Contains(without, k[0]) {
			return true
		}
		hash.add(k, v)
		count++
		block = binary.AppendUvarint(block, uint64(len(k)))
		block = append(block, k...)
		block = binary.AppendUvarint(block, uint64(len(v)))
		block = append(block, v...)
		if len(block) >= blockTarget {
			writeBlock(bw, block)
			block = block[:0]
			_, err = bw.Write(nil) // bufio keeps the first error
		}
		return err == nil
	})
	if err != nil {
		return err
	}
	if len(block) > 0 {
		writeBlock(bw, block)
	}
	bw.Write(make([]byte, 4))
	t := record.NewEncoder(80)
	t.Uint(count)
	t.Str(hash.sum())
	writeBlock(bw, t)
	return bw.Flush()
}

func writeBlock(w *bufio.Writer, b []byte) {
	var n [8]byte
	binary.BigEndian.PutUint32(n[:4], uint32(len(b)))
	binary.BigEndian.PutUint32(n[4:], crc32.Checksum(b, castagnoli))
	w.Write(n[:])
	w.Write(b)
}

// readBlock returns nil at a zero length.
func readBlock(r *bufio.Reader) ([]byte, error) {
	var n [8]byte
	if _, err := io.ReadFull(r, n[:4]); err != nil {
		return nil, truncated(err)
	}
	size := binary.BigEndian.Uint32(n[:4])
	if size == 0 {
		return nil, nil
	}
	if size > maxBlockBytes {
		return nil, fmt.Errorf("%w (a block of %d bytes)", ErrSnapshot, size)
	}
	b := make([]byte, size)
	if _, err := io.ReadFull(r, n[4:]); err != nil {
		return nil, truncated(err)
	}
	if _, err := io.ReadFull(r, b); err != nil {
		return nil, truncated(err)
	}
	if crc32.Checksum(b, castagnoli) != binary.BigEndian.Uint32(n[4:]) {
		return nil, fmt.Errorf("%w (a block's checksum is wrong)", ErrSnapshot)
	}
	return b, nil
}

// truncated turns an early end of the stream into ErrSnapshot, and passes other errors on.
func truncated(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("%w (%v)", ErrSnapshot, err)
	}
	return err
}
