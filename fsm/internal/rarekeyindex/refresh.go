package rarekeyindex

import (
	"slices"
	"strings"
)

// Scanner calls f for the keys in [low, high) of a new snapshot, in order, until f returns false.
type Scanner func(low, high []byte, f func(key, value []byte) bool) error

// maxOvertaking limits the writes to a segment that are kept while it is read.
const maxOvertaking = 1 << 15

// reading collects the writes that the snapshot of a Scanner may lack.
type reading struct {
	segment  *segment
	writes   []write
	overflow bool
}

func (r *reading) add(w write) {
	if len(r.writes) == maxOvertaking {
		r.overflow = true
		return
	}
	w.key = strings.Clone(w.key)
	r.writes = append(r.writes, w)
}

// stale reports whether the segment is worth reading: it may no longer be dense, or may be small
// enough to merge.
func (s *segment) stale() bool {
	shrunk := s.keys > 0 && s.deleted > s.keys/16
	return s.changed || shrunk
}

// Refresh reads the stale segments, and frees the memory of keys that are gone or no longer rare.
// Commits never wait for its reads.
func (x *Index) Refresh(scan Scanner) error {
	x.refreshing.Lock()
	defer x.refreshing.Unlock()
	for from := ""; from < x.end; {
		span, stale := x.visit(from)
		from = span.High
		if !stale {
			continue
		}
		fresh, end, err := readSegment(scan, span)
		if x.endReading(fresh, end) {
			from = end
		}
		if err != nil {
			return err
		}
	}
	x.mergeSmall()
	x.lastRefresh = x.clock.Load()
	return nil
}

// visit prunes the segment that starts at a key, and begins its reading if it is stale.
func (x *Index) visit(low string) (span Span, stale bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	i := max(x.find(low), 0)
	s := x.segments[i]
	// Recent marks stay, or else the readers under way would have to read their segments in full.
	s.marks = slices.DeleteFunc(s.marks, func(m mark) bool {
		obsolete := m.class == 0 && m.version <= x.lastRefresh
		if obsolete {
			s.since = max(s.since, m.version)
			x.marks--
		}
		return obsolete
	})
	if len(s.marks) < cap(s.marks)/4 {
		s.marks = append([]mark(nil), s.marks...)
	}
	if s.stale() {
		x.reading = &reading{segment: s}
	}
	return Span{s.low, x.endOf(i)}, x.reading != nil
}

// readSegment describes the first segmentKeys keys of a span, and returns where they end.
func readSegment(scan Scanner, span Span) (s *segment, end string, err error) {
	s = &segment{low: span.Low}
	end = span.High
	err = scan([]byte(span.Low), []byte(span.High), func(key, value []byte) bool {
		if s.keys == segmentKeys {
			end = string(key)
			return false
		}
		s.keys++
		class := classify(key, value)
		s.classes |= class
		if class != 0 && len(s.marks) <= maxSegmentMarks {
			s.marks = append(s.marks, mark{key: string(key), class: class})
		}
		return true
	})
	if err != nil {
		return nil, "", err
	}
	return s, end, nil
}

// endReading replaces the keys before end in the segment that was read, and reports whether it
// could. fresh is nil if the read has failed.
func (x *Index) endReading(fresh *segment, end string) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	r := x.reading
	x.reading = nil
	if fresh == nil || r.overflow {
		return false
	}
	old := r.segment
	i := x.find(old.low)
	if end < x.endOf(i) {
		rest := &segment{low: end, since: old.since, classes: old.classes, dense: true, changed: true}
		x.segments = slices.Insert(x.segments, i+1, rest)
	}
	x.marks -= len(old.marks)
	if len(fresh.marks) > min(maxSegmentMarks, maxMarks-x.marks) {
		fresh.marks = nil
		fresh.dense = true
	}
	x.marks += len(fresh.marks)
	fresh.since = x.clock.Add(1)
	x.segments[i] = fresh
	for _, w := range r.writes {
		if w.key < end {
			x.apply(fresh, w)
		}
	}
	return true
}

// mergeSmall keeps the number of segments in proportion to the keys, as those expire.
func (x *Index) mergeSmall() {
	x.mu.Lock()
	defer x.mu.Unlock()
	kept := x.segments[:1]
	for _, s := range x.segments[1:] {
		if !kept[len(kept)-1].absorb(s) {
			kept = append(kept, s)
		}
	}
	clear(x.segments[len(kept):])
	x.segments = kept
}

func (s *segment) absorb(next *segment) bool {
	small := s.keys+next.keys <= segmentKeys/2 && len(s.marks)+len(next.marks) <= maxSegmentMarks/2
	// An emptied range is full of tombstones, which each read of its neighbor would have to pass.
	alike := (s.keys == 0) == (next.keys == 0)
	if s.dense || next.dense || !small || !alike {
		return false
	}
	s.since = max(s.since, next.since)
	s.classes |= next.classes
	s.marks = append(s.marks, next.marks...)
	s.keys += next.keys
	return true
}
