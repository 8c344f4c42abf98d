package wal

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Open opens or creates the log in dir, which must exist. It drops a torn tail, which was never
// acknowledged. It returns ErrCorrupt for any damage that can be distinguished from a torn tail
// (docs/decisions/raft-log-format.md).
func Open(fs vfs.FS, dir string, o Options) (l *Log, err error) {
	o.SegmentBytes = cmp.Or(o.SegmentBytes, 16<<20)
	l = &Log{fs: fs, dir: dir, o: o}
	defer func() {
		if err != nil {
			err = errors.Join(err, l.Close())
			l = nil
		}
	}()
	if err := l.openMark(); err != nil {
		return l, err
	}
	numbers, err := l.list()
	if err != nil {
		return l, err
	}
	for i, number := range numbers {
		if number != numbers[0]+uint64(i) {
			return l, fmt.Errorf("%w: %s is missing", ErrCorrupt, segmentName(numbers[0]+uint64(i)))
		}
		if err := l.load(number, i == len(numbers)-1); err != nil {
			return l, err
		}
	}
	if end := l.end(); end.before(l.mark.last) {
		return l, fmt.Errorf("%w: it ends at byte %d of %s, but was synced up to byte %d of %s", ErrCorrupt,
			end.at, segmentName(end.segment), l.mark.last.at, segmentName(l.mark.last.segment))
	}
	if o.ReadOnly {
		return l, nil
	}
	if len(l.segments) == 0 {
		return l, l.roll()
	}
	if err := l.resyncTail(); err != nil {
		return l, err
	}
	if l.mark.last == (position{}) { // a node takes a mark that never reached the disk for a lost one
		return l, errors.Join(l.mark.set(l.end()), l.mark.sync())
	}
	return l, l.mark.set(l.end())
}

// resyncTail makes durable what was just read but may not be on disk. The process may have exited
// between a write and its sync, or after a failed sync. After a failed sync the kernel may mark the
// pages clean: they read back correctly and the next sync succeeds, but a power failure loses them.
// So everything past the mark is written again. All of that is in the last segment, because a
// segment starts only when the earlier ones are on disk.
func (l *Log) resyncTail() error {
	tail, from := l.segments[len(l.segments)-1], int64(0)
	if l.mark.last.segment == tail.number {
		from = l.mark.last.at
	}
	if from < tail.end {
		content, err := readPart(tail.file, from, tail.end-from)
		if err != nil {
			return fmt.Errorf("wal: read %s: %w", tail.name, err)
		}
		if _, err := tail.file.WriteAt(content, from); err != nil {
			return fmt.Errorf("wal: rewrite %s: %w", tail.name, err)
		}
	}
	if err := tail.file.Sync(); err != nil {
		return fmt.Errorf("wal: sync %s: %w", tail.name, err)
	}
	return nil
}

// end returns the position of the log's end, or zero if there are no segments.
func (l *Log) end() position {
	if len(l.segments) == 0 {
		return position{}
	}
	tail := l.segments[len(l.segments)-1]
	return position{tail.number, tail.end}
}

func (l *Log) list() (numbers []uint64, err error) {
	names, err := l.fs.List(l.dir)
	if err != nil {
		return nil, fmt.Errorf("wal: %w", err)
	}
	for _, name := range names {
		if number, ok := segmentNumber(name); ok {
			numbers = append(numbers, number)
		}
	}
	slices.Sort(numbers)
	return numbers, nil
}

// load reads a segment into the index.
func (l *Log) load(number uint64, newest bool) error {
	s := &segment{number: number, name: segmentName(number)}
	path := l.fs.PathJoin(l.dir, s.name)
	var err error
	if l.o.ReadOnly {
		s.file, err = l.fs.Open(path)
	} else {
		s.file, err = l.fs.OpenReadWrite(path, vfs.WriteCategoryUnspecified)
	}
	if err != nil {
		return fmt.Errorf("wal: %w", err)
	}
	content, err := readAll(s.file)
	if err != nil {
		return errors.Join(fmt.Errorf("wal: read %s: %w", s.name, err), s.file.Close())
	}
	s.filled = int64(len(content))

	h, chain, ok := validHeader(content, position{number, 0})
	ok = ok && h.kind == kindSegment && h.index == number
	switch _, begun := findAppendStart(content, position{number, headerBytes}); {
	case !ok && isFormat1(content):
		err = fmt.Errorf("wal: %s has format 1; this binary supports %d", s.name, version)
	case !ok && newest && !begun && (number == 1 || len(l.segments) > 0):
		return l.removeUnstarted(s)
	case !ok:
		err = fmt.Errorf("%w: %s has no header", ErrCorrupt, s.name)
	case h.detail != version:
		err = fmt.Errorf("wal: %s has format %d; this binary supports %d", s.name, h.detail, version)
	case len(l.segments) > 0 && h.previous != l.chain:
		err = fmt.Errorf("%w: %s does not continue from the end of %s", ErrCorrupt, s.name, l.segments[len(l.segments)-1].name)
	}
	if err != nil {
		return errors.Join(err, s.file.Close())
	}
	l.segments = append(l.segments, s)
	l.chain = chain
	s.end = headerBytes
	return l.replay(s, content)
}

// removeUnstarted removes a segment whose creation was interrupted by a power failure. It cannot
// contain entries.
func (l *Log) removeUnstarted(s *segment) error {
	if l.mark.last.segment >= s.number {
		return errors.Join(fmt.Errorf("%w: %s has no header, although entries were written to it", ErrCorrupt, s.name), s.file.Close())
	}
	if err := s.file.Close(); err != nil || l.o.ReadOnly {
		return err
	}
	if err := l.fs.Remove(l.fs.PathJoin(l.dir, s.name)); err != nil {
		return fmt.Errorf("wal: %w", err)
	}
	return syncDir(l.fs, l.dir)
}

// isFormat1 recognizes the first header of a segment of version 1.
func isFormat1(b []byte) bool {
	return len(b) >= 44 && b[4] == byte(kindSegment) && b[5] == 1 && crc32.Checksum(b[4:44], castagnoli) == le.Uint32(b)
}

// replay indexes the records of a segment.
func (l *Log) replay(s *segment, content []byte) error {
	for {
		rest := content[s.end:]
		h, sum, ok := validHeader(rest, position{s.number, s.end})
		if !ok || h.previous != l.chain || !h.matches(rest[headerBytes:]) {
			return checkTornTail(s, content)
		}
		switch h.kind {
		case kindCut:
			l.keepUntil(h.index)
		case kindEntry:
			if len(l.locations) == 0 {
				l.first = h.index
			} else if h.index != l.last()+1 {
				return fmt.Errorf("%w: in %s, entry %d follows entry %d", ErrCorrupt, s.name, h.index, l.last())
			}
			l.locations = append(l.locations, location{s, s.end, uint32(headerBytes + h.size())})
			s.top = max(s.top, h.index)
		default:
			return fmt.Errorf("wal: %s has a record of unknown kind %d", s.name, h.kind)
		}
		l.chain = sum
		s.end += int64(headerBytes + h.size())
	}
}

// checkTornTail distinguishes a torn tail from corruption. An invalid record is the end of the log,
// unless a later header starts another append, which happens only after everything before it was
// synced.
func checkTornTail(s *segment, content []byte) error {
	if h, ok := findAppendStart(content, position{s.number, s.end + 1}); ok {
		return fmt.Errorf("%w: at byte %d of %s, before entry %d", ErrCorrupt, s.end, s.name, h.index)
	}
	return nil
}

func readAll(f vfs.File) ([]byte, error) {
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	return readPart(f, 0, info.Size())
}

func readPart(f vfs.File, at, size int64) ([]byte, error) {
	content := make([]byte, size)
	if n, err := f.ReadAt(content, at); err != nil && !(errors.Is(err, io.EOF) && n == len(content)) {
		return nil, err
	}
	return content, nil
}
