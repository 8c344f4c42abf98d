package dag

import "fmt"

// elementSource iterates over the results of a map step or, if inner.depth is not 0, over the items
// of the lists in those results.
type elementSource struct {
	elements Elements
	name     string
	// at is the index of the current or next element.
	at uint64
	// inner reads the open element.
	inner documentSource
	// opened is the index of the open element plus 1, or 0 if there is none.
	opened uint64
	// offset is the position within the current element.
	offset uint64
	// read is the number of bytes that count has read, and took is the size of the last item.
	read uint64
	took uint64
	// looked is the number of elements visited since the last seek.
	looked uint64
}

func (s *elementSource) width() int {
	if s.inner.depth == 0 {
		return 1
	}
	return 2
}

func (s *elementSource) seek(c Cursor) error {
	s.at, s.offset = c[0], 0
	s.looked, s.took = 0, 0
	if s.inner.depth > 0 {
		s.offset = c[1]
	}
	return nil
}

func (s *elementSource) position(c Cursor) Cursor {
	if s.inner.depth == 0 {
		return append(c, s.at)
	}
	return append(c, s.at, s.offset)
}

func (s *elementSource) next(dst []byte, most int) ([]byte, bool, error) {
	for ; s.at < s.elements.Len(); s.at, s.offset = s.at+1, 0 {
		if s.inner.depth == 0 {
			s.looked++
			doc, present, err := s.elements.At(s.at)
			if err != nil {
				return nil, false, s.wrapError(err)
			}
			if present {
				s.at++
				s.took = uint64(len(doc))
				if len(doc) > most {
					return nil, true, nil
				}
				return append(dst, doc...), true, nil
			}
			continue
		}
		// Count the element here and not in open, so that the cost is the same for a cached List,
		// which may have it open already.
		if s.offset == 0 {
			s.looked++
		}
		present, err := s.open()
		if err != nil {
			return nil, false, err
		}
		if !present {
			continue
		}
		if err := s.inner.seek(Cursor{s.offset}); err != nil {
			return nil, false, s.wrapError(err)
		}
		grown, ok, err := s.inner.next(dst, most)
		if err != nil {
			return nil, false, s.wrapError(err)
		}
		if ok {
			s.offset, s.took = s.inner.offset, s.inner.took
			return grown, true, nil
		}
	}
	return nil, false, nil
}

// open points inner at the current element, unless that is already open.
func (s *elementSource) open() (present bool, err error) {
	if s.opened == s.at+1 {
		return true, nil
	}
	var doc Document
	if large, ok := s.elements.(WindowedElements); ok {
		doc, present, err = large.Document(s.at)
	} else {
		var small []byte
		small, present, err = s.elements.At(s.at)
		doc = Bytes(small)
	}
	if err != nil {
		return false, s.wrapError(err)
	}
	if present {
		s.inner.window, s.opened = newWindow(doc), s.at+1
	}
	return present, nil
}

func (s *elementSource) wrapError(err error) error {
	return fmt.Errorf("dag: item %d of the map %s: %w", s.at, s.name, err)
}

func (s *elementSource) count() (n uint64, err error) {
	if counted, ok := s.elements.(CountedElements); ok && s.inner.depth == 0 {
		return counted.Present()
	}
	for s.at, s.offset = 0, 0; s.at < s.elements.Len(); s.at++ {
		if s.inner.depth == 0 {
			doc, present, err := s.elements.At(s.at)
			if err != nil {
				return 0, s.wrapError(err)
			}
			s.read += uint64(len(doc))
			if present {
				n++
			}
			continue
		}
		present, err := s.open()
		if err != nil {
			return 0, err
		}
		if present {
			m, err := s.inner.count()
			if err != nil {
				return 0, s.wrapError(err)
			}
			n += m
			s.read += s.inner.size()
		}
	}
	return n, nil
}

func (s *elementSource) taken() uint64 { return s.took }

func (s *elementSource) size() uint64 { return s.read + s.at*elementRead }

// elementRead is the cost of looking up one element, expressed in bytes read.
const elementRead = 1 << 10
