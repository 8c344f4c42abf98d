// Package wal is a write-ahead log for Raft in which an append is one write and
// one fdatasync.
//
// The alternative, bolt, needs two sequential fdatasyncs per append and rewrites pages of its tree,
// on the leader and again on a follower, before anything is acknowledged. A log needs less than a
// tree: it is appended to, read by index, and truncated at either end.
//
// The log is a sequence of files (segments), numbered from 1 without gaps. A segment is written
// sequentially, and is never overwritten until it is recycled as a later one:
//
//	| segment n, chain so far | entry 41 | entry 42 | cut to 40 | entry 41 | ... | not written yet |
//
// Each record starts with a header (record.go) that contains the checksum of the previous header,
// also across segments. A record is therefore valid only after the records that preceded it when it
// was written, so the old content of a recycled file, or data after a torn tail, is never mistaken
// for part of the log. Open reads everything once, and ends the log at the first invalid record.
//
// That record is either a torn write or corruption. The two must not be confused, because a node
// that forgets an acknowledged entry can undo a commit. There are two checks. An append starts only
// after everything before it is synced, so the header of a later append proves corruption. And the
// high-water mark (mark.go) records a position that the log must reach.
//
// Nothing is removed by overwriting. Truncating the tail appends a cut record, and truncating the
// head turns whole segments into spares. Part of a truncated head may reappear after a restart,
// which Raft tolerates.
//
// Space past the end is filled with zeros in chunks, and files are recycled, because fdatasync is
// twice as fast when it does not have to allocate blocks (docs/decisions/raft-log-format.md).
package wal

import (
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"
)

// Options configure a Log. Zero means default.
type Options struct {
	// SegmentBytes is the size at which a new segment starts. An append is never split. Default 16
	// MiB.
	SegmentBytes int64
	// ReadOnly prevents all writes, including the repair of a torn tail.
	ReadOnly bool
}

const (
	// fillBytes is how far past the end a segment is filled with zeros.
	fillBytes = 256 << 10
	// maxSpares is how many unused segments are kept for recycling.
	maxSpares = 4
	// maxBuffer limits the buffer that is kept between appends.
	maxBuffer = 1 << 20
)

var (
	// ErrCorrupt means that an acknowledged part of the log is damaged, as opposed to a torn tail.
	ErrCorrupt  = errors.New("wal: the log is corrupt")
	errFailed   = errors.New("wal: an earlier write failed, so the contents of the disk are unknown")
	errReadOnly = errors.New("wal: opened read-only")
)

// Log is a raft.LogStore. It is safe for concurrent use. Appends and truncations are serialized,
// and reads do not wait for their disk writes. After a write error it rejects all writes.
type Log struct {
	fs  vfs.FS
	dir string
	o   Options

	write    sync.Mutex // serializes writers; guards the following fields
	segments []*segment // oldest first; the last one is written to
	spares   []*segment // older than all of segments, oldest first
	chain    uint32     // checksum of the last header
	mark     mark
	buf      []byte
	failed   error

	read      sync.RWMutex // guards the following fields; a read holds it until it has finished
	first     uint64       // index of locations[0]
	locations []location
}

var _ raft.LogStore = (*Log)(nil)

// location is where an entry is stored.
type location struct {
	in   *segment
	at   int64
	size uint32 // header and data
}

// FirstIndex returns the first index, or 0 if the log is empty.
func (l *Log) FirstIndex() (uint64, error) {
	l.read.RLock()
	defer l.read.RUnlock()
	if len(l.locations) == 0 {
		return 0, nil
	}
	return l.first, nil
}

// LastIndex returns the last index, or 0 if the log is empty.
func (l *Log) LastIndex() (uint64, error) {
	l.read.RLock()
	defer l.read.RUnlock()
	return l.last(), nil
}

func (l *Log) last() uint64 {
	if len(l.locations) == 0 {
		return 0
	}
	return l.first + uint64(len(l.locations)) - 1
}

// GetLog reads an entry and verifies its checksum. It returns raft.ErrLogNotFound for an index
// outside the log.
func (l *Log) GetLog(index uint64, log *raft.Log) error {
	l.read.RLock()
	defer l.read.RUnlock()
	if index < l.first || index > l.last() || len(l.locations) == 0 {
		return raft.ErrLogNotFound
	}
	p := l.locations[index-l.first]
	record := make([]byte, p.size)
	if _, err := p.in.file.ReadAt(record, p.at); err != nil {
		return fmt.Errorf("wal: read entry %d: %w", index, err)
	}
	h := parseHeader(record)
	if h.index != index || !h.matches(record[headerBytes:]) {
		return fmt.Errorf("%w: entry %d in %s", ErrCorrupt, index, p.in.name)
	}
	*log = h.entry(record[headerBytes:])
	return nil
}

// EntrySize returns the size in bytes of an entry's data and extensions without reading it, or 0
// for an index outside the log.
func (l *Log) EntrySize(index uint64) int {
	l.read.RLock()
	defer l.read.RUnlock()
	if index < l.first || index-l.first >= uint64(len(l.locations)) {
		return 0
	}
	return int(l.locations[index-l.first].size) - headerBytes
}

// StoreLog appends one entry.
func (l *Log) StoreLog(log *raft.Log) error { return l.StoreLogs([]*raft.Log{log}) }

// StoreLogs appends entries, which must continue from the last index; an empty log may start at
// any. When it returns nil, they are durable. A crash during the call may leave a prefix of them.
func (l *Log) StoreLogs(logs []*raft.Log) error {
	if len(logs) == 0 {
		return nil
	}
	l.write.Lock()
	defer l.write.Unlock()
	next := logs[0].Index
	if last := l.last(); last != 0 {
		next = last + 1
	}
	buf := l.buf[:0]
	ends := make([]int, len(logs))
	for i, log := range logs {
		if log.Index != next+uint64(i) {
			return fmt.Errorf("wal: entry %d cannot follow entry %d", log.Index, next+uint64(i)-1)
		}
		h := headerOf(log)
		h.startsAppend = i == 0
		buf = append(append(h.append(buf), log.Data...), log.Extensions...)
		ends[i] = len(buf)
	}
	in, at, err := l.append(buf)
	if err != nil {
		return err
	}
	in.top = max(in.top, logs[len(logs)-1].Index)
	l.read.Lock()
	defer l.read.Unlock()
	if len(l.locations) == 0 {
		l.first = logs[0].Index
	}
	from := 0
	for _, end := range ends {
		l.locations = append(l.locations, location{in, at + int64(from), uint32(end - from)})
		from = end
	}
	return nil
}

// append writes and syncs records, in a new segment if they do not fit. The caller holds write.
func (l *Log) append(records []byte) (*segment, int64, error) {
	switch {
	case l.o.ReadOnly:
		return nil, 0, errReadOnly
	case l.failed != nil:
		return nil, 0, l.failed
	}
	tail := l.segments[len(l.segments)-1]
	if tail.end > headerBytes && tail.end+int64(len(records)) > l.o.SegmentBytes {
		if err := l.roll(); err != nil {
			return nil, 0, l.fail(err)
		}
		tail = l.segments[len(l.segments)-1]
	}
	at := tail.end
	l.chain = seal(records, position{tail.number, at}, l.chain)
	if err := tail.append(records, l.o.SegmentBytes); err != nil {
		return nil, 0, l.fail(err)
	}
	if err := l.mark.set(l.end()); err != nil {
		return nil, 0, l.fail(err)
	}
	l.buf = records[:0]
	if cap(records) > maxBuffer {
		l.buf = nil
	}
	return tail, at, nil
}

func (l *Log) fail(err error) error {
	l.failed = fmt.Errorf("%w: %w", errFailed, err)
	return err
}

// DeleteRange removes a prefix of the log, a suffix, or all of it.
func (l *Log) DeleteRange(low, high uint64) error {
	l.write.Lock()
	defer l.write.Unlock()
	first, last := l.first, l.last()
	if last == 0 || high < first || low > last || low > high {
		return nil
	}
	switch {
	case high >= last && low <= first:
		return l.cut(0)
	case high >= last:
		return l.cut(low - 1)
	case low <= first:
		return l.dropFront(high + 1)
	}
	return fmt.Errorf("wal: entries %d to %d are in the middle of %d to %d", low, high, first, last)
}

// cut removes the entries after the given index; 0 removes all.
func (l *Log) cut(to uint64) error {
	h := header{kind: kindCut, startsAppend: true, index: to}
	if _, _, err := l.append(h.append(l.buf[:0])); err != nil {
		return err
	}
	l.read.Lock()
	defer l.read.Unlock()
	l.keepUntil(to)
	return nil
}

// keepUntil drops the in-memory locations of the entries after the given index.
func (l *Log) keepUntil(to uint64) {
	if to < l.first {
		l.locations = nil
		return
	}
	l.locations = l.locations[:min(uint64(len(l.locations)), to-l.first+1)]
}

// dropFront removes the entries before the given index. Segments that contain only those become
// spares.
func (l *Log) dropFront(from uint64) error {
	if l.o.ReadOnly {
		return errReadOnly
	}
	l.read.Lock()
	l.locations = l.locations[from-l.first:]
	l.first = from
	if cap(l.locations) > 2*len(l.locations)+1024 {
		l.locations = slices.Clone(l.locations)
	}
	l.read.Unlock()
	for len(l.segments) > 1 && l.segments[0].top < from {
		l.spares, l.segments = append(l.spares, l.segments[0]), l.segments[1:]
	}
	return l.dropSpares()
}

// Close closes the files. No write is pending, because every append is synchronous.
func (l *Log) Close() error {
	l.write.Lock()
	defer l.write.Unlock()
	l.read.Lock()
	defer l.read.Unlock()
	l.failed = errors.New("wal: closed")
	l.locations = nil
	all := []error{l.mark.close()}
	for _, s := range slices.Concat(l.spares, l.segments) {
		all = append(all, s.file.Close())
	}
	l.spares, l.segments = nil, nil
	return errors.Join(all...)
}
