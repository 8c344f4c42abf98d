// Package rarekeyindex finds the rare keys of a full store without reading the common ones: the
// jobs that have not succeeded, and the timers of tasks among those of retention.
//
// A stored index would cost every job two more writes, and change the state's hash. Pebble's block
// properties see no values, and the tables of earlier releases have none. So this index lives in
// memory. It divides the keys of a tag into segments, each of which either lists its rare keys or
// is dense, and has to be read in full. It starts as one dense segment, so it is right at once, and
// fast after the first Refresh. That one pass over the keys after each start is its price.
//
// Readers have snapshots of different ages, but there is only one index. Every change therefore has
// a version, and a reader also visits whatever has changed after its own.
package rarekeyindex

import (
	"iter"
	"slices"
	"sort"
	"strings"
	"sync"
	"sync/atomic"
)

const (
	// segmentKeys is the usual size of a segment, which takes about a millisecond to read.
	segmentKeys = 4096
	// maxSegmentMarks is where seeking each rare key costs as much as reading the segment.
	maxSegmentMarks = segmentKeys / 16
	// maxMarks limits an index to about 40 MB. Beyond it, segments become dense.
	maxMarks = 1 << 19
)

// Index covers the keys with one tag. It is safe for concurrent use.
type Index struct {
	clock *atomic.Uint64 // the latest version
	end   string

	refreshing  sync.Mutex // held by Refresh
	lastRefresh uint64     // the version when the previous Refresh ended

	mu       sync.Mutex // guards what follows
	segments []*segment // in key order; each ends where the next starts
	marks    int        // in all segments
	reading  *reading   // nil unless Refresh is reading a segment
}

type segment struct {
	low     string
	since   uint64  // it says nothing about earlier versions
	classes Classes // all that its keys have had since then
	dense   bool
	changed bool   // it is dense, and was written to after it was read
	marks   []mark // in key order; none if it is dense
	// keys is an estimate, because a write does not say whether its key is new.
	keys    int
	added   int // keys, after it was read or split
	deleted int // keys, after it was read
}

// mark is a key that is rare, or was until recently.
type mark struct {
	key     string
	version uint64 // at which it got its class
	class   Classes
}

// New returns an index that knows nothing yet. Indexes can share a clock. A reader's version is the
// clock's value before it waits for the commit under way and takes its snapshot.
func New(tag byte, clock *atomic.Uint64) *Index {
	unknown := &segment{low: string([]byte{tag}), classes: allClasses, dense: true, changed: true}
	return &Index{clock: clock, end: string([]byte{tag + 1}), segments: []*segment{unknown}}
}

// find returns the position of a key's segment.
func (x *Index) find(key string) int {
	return sort.Search(len(x.segments), func(i int) bool { return x.segments[i].low > key }) - 1
}

func (x *Index) endOf(i int) string {
	if i+1 < len(x.segments) {
		return x.segments[i+1].low
	}
	return x.end
}

func (s *segment) search(key string) (at int, found bool) {
	return slices.BinarySearchFunc(s.marks, key, func(m mark, key string) int { return strings.Compare(m.key, key) })
}

// Span is the keys in [Low, High), or only Low if High is empty.
type Span struct{ Low, High string }

// Spans yields, in key order or its reverse, parts of [low, high) that include every key that had
// one of the classes at a version. The range must be within the index's tag.
func (x *Index) Spans(low, high string, want Classes, version uint64, reverse bool) iter.Seq[Span] {
	return func(yield func(Span) bool) {
		var spans []Span
		for left := (Span{low, high}); left.Low < left.High; {
			x.mu.Lock()
			s, part := x.cut(&left, reverse)
			spans = s.appendSpans(spans[:0], part, want, version)
			x.mu.Unlock()
			if reverse {
				slices.Reverse(spans)
			}
			for _, span := range spans {
				if !yield(span) {
					return
				}
			}
		}
	}
}

// cut removes from a range the part that is in its first or last segment.
func (x *Index) cut(from *Span, last bool) (*segment, Span) {
	if !last {
		i := x.find(from.Low)
		part := Span{from.Low, min(from.High, x.endOf(i))}
		from.Low = part.High
		return x.segments[i], part
	}
	i := x.find(from.High)
	if x.segments[i].low == from.High {
		i--
	}
	part := Span{max(from.Low, x.segments[i].low), from.High}
	from.High = part.Low
	return x.segments[i], part
}

func (s *segment) appendSpans(to []Span, part Span, want Classes, version uint64) []Span {
	switch {
	case version < s.since:
		return append(to, part)
	case s.classes&want == 0:
		return to
	case s.dense:
		return append(to, part)
	}
	first, _ := s.search(part.Low)
	end, _ := s.search(part.High)
	for _, m := range s.marks[first:end] {
		if m.class&want != 0 || m.version > version {
			to = append(to, Span{Low: m.key})
		}
	}
	return to
}

// write is a change of a key.
type write struct {
	mark
	deleted bool
}

// Note records the n changes of a commit, which must be in key order. Call it when new snapshots
// already wait for the commit, and before any can contain it.
func (x *Index) Note(n int, change func(i int) (key string, value []byte, deleted bool)) {
	x.mu.Lock()
	defer x.mu.Unlock()
	version := x.clock.Add(1)
	at := 0
	for i := range n {
		key, value, deleted := change(i)
		w := write{mark{key: key, version: version}, deleted}
		if !deleted {
			w.class = classify(key, value)
		}
		if key >= x.endOf(at) {
			at = x.find(key)
		}
		s := x.segments[at]
		x.apply(s, w)
		if x.reading != nil && x.reading.segment == s {
			x.reading.add(w)
		} else if !s.dense && s.added >= segmentKeys && key > s.low {
			x.split(at, key)
		}
	}
}

func (x *Index) apply(s *segment, w write) {
	s.classes |= w.class
	if s.dense {
		s.changed = true
		return
	}
	at, marked := s.search(w.key)
	if w.deleted {
		s.keys = max(s.keys-1, 0)
		s.deleted++
	} else if !marked {
		s.keys++
		s.added++
	}
	switch {
	case marked && s.marks[at].class != w.class:
		s.marks[at].class = w.class
		s.marks[at].version = w.version
	case marked || w.class == 0:
	case len(s.marks) >= maxSegmentMarks || x.marks >= maxMarks:
		x.marks -= len(s.marks)
		s.marks = nil
		s.dense = true
		s.changed = true
	default:
		w.key = strings.Clone(w.key) // it must not keep the write buffer alive
		s.marks = slices.Insert(s.marks, at, w.mark)
		x.marks++
	}
}

// split starts a new segment at the key that was just written. Keys mostly arrive in order, so
// nearly all of them are before it.
func (x *Index) split(i int, key string) {
	s := x.segments[i]
	at, _ := s.search(key)
	rest := &segment{
		low: strings.Clone(key), since: s.since, classes: s.classes, marks: slices.Clone(s.marks[at:]), keys: 1,
	}
	s.marks = s.marks[:at]
	s.keys = max(s.keys-1, 0)
	s.added = 0
	x.segments = slices.Insert(x.segments, i+1, rest)
}
