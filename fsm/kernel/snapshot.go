package kernel

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"

	"github.com/fanfold/fanfold/fsm/record"
)

// A snapshot is a stream: header, blocks of sorted keys, trailer. Everything is checked before any of
// it is used: each block by a CRC-32C, the whole by the number of keys and the state hash.
//
//	header   "FANFOLD" version, then as one block: index, term, configuration and its index
//	block    length u32, CRC-32C u32, that many bytes: (key length, key, value length, value)*
//	trailer  length 0 u32, then as one block: number of keys, state hash
const (
	snapshotMagic = "FANFOLD\x01"
	blockTarget   = 256 << 10
	blockMax      = 16 << 20
)

// ErrSnapshot is returned for a snapshot that is damaged, cut short, or of another version.
var ErrSnapshot = errors.New("fsm: the snapshot is damaged: nothing of it was used; have the leader send it again")

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// WriteSnapshot streams the committed state and says what it holds. It may run beside Apply.
func (m *Machine) WriteSnapshot(w io.Writer) (wit Witness, err error) {
	return m.writeSnapshot(w, record.TagConf)
}

// WriteBackup is WriteSnapshot without what nodes know each other by: a backup is read by people who are no node.
func (m *Machine) WriteBackup(w io.Writer) (wit Witness, err error) {
	return m.writeSnapshot(w, record.TagConf, record.TagNodes)
}

func (m *Machine) writeSnapshot(w io.Writer, without ...byte) (wit Witness, err error) {
	defer record.Catch(&err)
	if err := m.Enter(); err != nil {
		return wit, err
	}
	defer m.Readers.Leave()
	snap := m.db.NewSnapshot()
	defer func() { err = errors.Join(err, snap.Close()) }()
	d := disk{r: snap, in: m.Readers}
	wit = storedWitness(d)
	bw := bufio.NewWriterSize(w, 64<<10)
	bw.WriteString(snapshotMagic)
	h := record.NewEncoder(len(wit.Configuration) + 32)
	h.Uint(wit.Index)
	h.Uint(wit.Term)
	h.Uint(wit.ConfigurationIndex)
	h.Bytes(wit.Configuration)
	writeBlock(bw, h)
	var count uint64
	var block []byte
	hash := newStateHash()
	d.Scan([]byte{0}, []byte{0xff}, func(k, v []byte) bool {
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
		return wit, err
	}
	if len(block) > 0 {
		writeBlock(bw, block)
	}
	bw.Write(make([]byte, 4))
	t := record.NewEncoder(80)
	t.Uint(count)
	t.Str(hash.sum())
	writeBlock(bw, t)
	return wit, bw.Flush()
}

func storedWitness(d disk) Witness {
	var w Witness
	if b := d.Get(record.KeyState()); b != nil {
		s := decodeState(b)
		w.Index, w.Term = s.Index, s.term
	}
	if b := d.Get(record.KeyConf()); b != nil {
		w.ConfigurationIndex, w.Configuration = decodeConf(b)
	}
	return w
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
		return nil, cutShort(err)
	}
	size := binary.BigEndian.Uint32(n[:4])
	if size == 0 {
		return nil, nil
	}
	if size > blockMax {
		return nil, fmt.Errorf("%w (a block of %d bytes)", ErrSnapshot, size)
	}
	b := make([]byte, size)
	if _, err := io.ReadFull(r, n[4:]); err != nil {
		return nil, cutShort(err)
	}
	if _, err := io.ReadFull(r, b); err != nil {
		return nil, cutShort(err)
	}
	if crc32.Checksum(b, castagnoli) != binary.BigEndian.Uint32(n[4:]) {
		return nil, fmt.Errorf("%w (a block's checksum is wrong)", ErrSnapshot)
	}
	return b, nil
}

// cutShort says that the stream ended too early, unless it could not be read.
func cutShort(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("%w (%v)", ErrSnapshot, err)
	}
	return err
}
