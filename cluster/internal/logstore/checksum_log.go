package logstore

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"runtime/debug"
	"strings"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/atomicfile"
	"github.com/fanfold/fanfold/cluster/internal/wal"
)

// Bolt checksums only its meta pages, so a flipped bit in an entry would be applied or replicated.

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

const checksumSize = 4

// ChecksumLog stores a checksum in the Extensions of each entry. It accepts older entries without
// one.
//
// A deposed leader truncates its log while its replication goroutines still read. A check that
// takes several reads therefore reports corruption only if no truncation ran meanwhile.
type ChecksumLog struct {
	raft.LogStore
	truncationsStarted, truncationsDone atomic.Uint64
}

func entryChecksum(l *raft.Log) []byte {
	var head [17]byte
	binary.BigEndian.PutUint64(head[:], l.Index)
	binary.BigEndian.PutUint64(head[8:], l.Term)
	head[16] = byte(l.Type)
	return binary.BigEndian.AppendUint32(nil, crc32.Update(crc32.Checksum(head[:], castagnoli), castagnoli, l.Data))
}

func (c *ChecksumLog) StoreLog(l *raft.Log) error { return c.StoreLogs([]*raft.Log{l}) }

// StoreLogs stores copies, because Raft keeps using the entries.
func (c *ChecksumLog) StoreLogs(logs []*raft.Log) error {
	copies := make([]raft.Log, len(logs))
	checksummed := make([]*raft.Log, len(logs))
	for i, l := range logs {
		copies[i] = *l
		copies[i].Extensions = entryChecksum(l)
		checksummed[i] = &copies[i]
	}
	return catchFaults(func() error { return c.LogStore.StoreLogs(checksummed) })
}

// GetLog returns raft.ErrLogNotFound only for an index outside the log. A gap is corruption.
func (c *ChecksumLog) GetLog(index uint64, l *raft.Log) error {
	truncations := c.truncationsDone.Load()
	err := c.read(index, l)
	switch {
	case errors.Is(err, raft.ErrLogNotFound):
		return c.missing(index, l)
	case err != nil:
		return err
	case len(l.Extensions) == 0 && c.checksummed(index-1) && c.truncationsStarted.Load() == truncations:
		return atomicfile.Corruptf("log entry %d has no checksum", index)
	}
	l.Extensions = nil
	return nil
}

// missing distinguishes an index outside the log from a gap. It reads the entry again, because it
// may have been written meanwhile.
func (c *ChecksumLog) missing(index uint64, l *raft.Log) error {
	truncations := c.truncationsDone.Load()
	first, firstErr := c.FirstIndex()
	last, lastErr := c.LastIndex()
	if firstErr != nil || lastErr != nil || first == 0 || index < first || last < index {
		return raft.ErrLogNotFound
	}
	err := c.read(index, l)
	l.Extensions = nil
	if errors.Is(err, raft.ErrLogNotFound) && c.truncationsStarted.Load() == truncations {
		return atomicfile.Corruptf("entry %d is missing from the log (entries %d to %d)", index, first, last)
	}
	return err
}

// read reads an entry and verifies its checksum.
func (c *ChecksumLog) read(index uint64, l *raft.Log) error {
	err := catchFaults(func() error { return c.LogStore.GetLog(index, l) })
	switch {
	case err != nil && isDecodeError(err):
		return atomicfile.Corruptf("cannot read log entry %d: %v", index, err)
	case err != nil:
		return err
	case l.Index != index || (len(l.Extensions) > 0 && string(l.Extensions) != string(entryChecksum(l))):
		return atomicfile.Corruptf("checksum mismatch in log entry %d", index)
	}
	return nil
}

// checksummed reports whether an entry has a checksum. If so, all later entries have one.
func (c *ChecksumLog) checksummed(index uint64) bool {
	var l raft.Log
	err := catchFaults(func() error { return c.LogStore.GetLog(index, &l) })
	return err == nil && len(l.Extensions) > 0
}

// isDecodeError distinguishes invalid bytes from an I/O error. raft-boltdb has no error types.
func isDecodeError(err error) bool {
	text := err.Error()
	return strings.HasPrefix(text, "msgpack decode error") || text == io.EOF.Error() || text == io.ErrUnexpectedEOF.Error()
}

func (c *ChecksumLog) FirstIndex() (index uint64, err error) {
	err = catchFaults(func() (err error) { index, err = c.LogStore.FirstIndex(); return err })
	return index, err
}

func (c *ChecksumLog) LastIndex() (index uint64, err error) {
	err = catchFaults(func() (err error) { index, err = c.LogStore.LastIndex(); return err })
	return index, err
}

func (c *ChecksumLog) DeleteRange(low, high uint64) error {
	c.truncationsStarted.Add(1)
	defer c.truncationsDone.Add(1)
	return catchFaults(func() error { return c.LogStore.DeleteRange(low, high) })
}

// catchFaults turns a panic or a memory fault, which is how bolt reports a corrupt page, into an
// error.
func catchFaults(do func() error) (err error) {
	defer func() {
		if v := recover(); v != nil {
			err = atomicfile.Corruptf("%v", v)
		}
	}()
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	return do()
}

// IsCorrupt reports whether an error is about a store's content, and not about its disk.
func IsCorrupt(err error) bool {
	return errors.Is(err, atomicfile.ErrCorrupt) || errors.Is(err, wal.ErrCorrupt)
}
