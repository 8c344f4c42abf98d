package wal

import (
	"cmp"
	"fmt"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// Salvage opens, read-only, a log that Open rejects with ErrCorrupt. It is for a caller that needs
// only the entries after the given index, and ignores damage that cannot have affected those.
//
// It always returns a log, which the caller must close. If damage is not nil, that log ends early.
// An entry whose data alone is damaged stays in the log, and GetLog returns ErrCorrupt for it.
func Salvage(fs vfs.FS, dir string, after uint64) (l *Log, damage error) {
	l = &Log{fs: fs, dir: dir, o: Options{ReadOnly: true}}
	markErr := l.openMark()
	numbers, err := l.list()
	if err != nil {
		return l, err
	}
	s := salvager{log: l, after: after}
	for _, number := range numbers {
		if err := s.load(number); err != nil {
			return l, err
		}
	}
	if l.end().before(l.mark.last) {
		s.damagedAt(l.end())
	}
	return l, cmp.Or(s.damage, markErr)
}

// salvager indexes the records of a damaged log.
type salvager struct {
	log   *Log
	after uint64
	// damage is set while unreadable records may have appended or cut entries that are needed.
	damage error
}

func (s *salvager) damagedAt(p position) {
	if s.damage == nil {
		s.damage = fmt.Errorf("%w: at byte %d of %s", ErrCorrupt, p.at, segmentName(p.segment))
	}
}

func (s *salvager) load(number uint64) error {
	l := s.log
	file, err := l.fs.Open(l.fs.PathJoin(l.dir, segmentName(number)))
	if err != nil {
		return fmt.Errorf("wal: %w", err)
	}
	in := &segment{number: number, name: segmentName(number), file: file}
	l.segments = append(l.segments, in)
	content, err := readAll(file)
	if err != nil {
		return fmt.Errorf("wal: read %s: %w", in.name, err)
	}
	for in.end < int64(len(content)) {
		p := position{number, in.end}
		h, sum, ok := validHeader(content[p.at:], p)
		continues := h.previous == l.chain || (p.at == 0 && len(l.segments) == 1)
		// A segment's header is never a torn tail: if it breaks the chain, earlier records are
		// lost.
		if !ok || (p.at > 0 && !continues) || !h.matches(content[p.at+headerBytes:]) {
			if !s.wasSynced(content, p) {
				return nil
			}
		}
		if !ok || !continues {
			s.damagedAt(p)
		}
		if !ok {
			in.end = nextHeader(content, p)
			continue
		}
		s.index(h, in)
		l.chain = sum
		in.end += int64(headerBytes + h.size())
	}
	return nil
}

// wasSynced reports whether p is known to be inside the log, and not in a torn tail.
func (s *salvager) wasSynced(content []byte, p position) bool {
	if mark := s.log.mark.last; mark.segment == p.segment && p.before(mark) {
		return true
	}
	_, found := findAppendStart(content, position{p.segment, p.at + 1})
	return found
}

// index adds the record at the end of a segment.
func (s *salvager) index(h header, in *segment) {
	l := s.log
	switch h.kind {
	case kindCut:
		l.keepUntil(h.index)
	case kindEntry:
		// The log ended just before this entry when it was appended, so no earlier record has a
		// bearing on it or on later ones.
		if s.damage != nil && h.index <= s.after+1 {
			s.damage = nil
			l.locations = nil
		}
		if len(l.locations) == 0 {
			l.first = h.index
		} else if h.index != l.last()+1 {
			s.damagedAt(position{in.number, in.end})
		}
		if s.damage == nil {
			l.locations = append(l.locations, location{in, in.end, uint32(headerBytes + h.size())})
		}
	}
}

// nextHeader returns the offset of the first valid header after p, or the size of the segment.
func nextHeader(content []byte, p position) int64 {
	for p.at++; p.at < int64(len(content)); p.at++ {
		if _, _, ok := validHeader(content[p.at:], p); ok {
			break
		}
	}
	return p.at
}
