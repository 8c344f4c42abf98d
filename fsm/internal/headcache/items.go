package headcache

import (
	"iter"
	"slices"
)

// chunkItems is the most items in a chunk. An insertion or deletion moves half of them on average.
const chunkItems = 32

// Items is a sorted set. The zero value is empty.
//
// A queue grows at one end and shrinks at the other. A B-tree searches and rebalances for both,
// while a list of short sorted chunks needs one comparison. Elsewhere it costs two binary searches.
type Items struct {
	// Invariant: the chunks are in order, and a chunk is empty only if it is the only one.
	chunks [][]Item
	count  int
}

// Len returns the number of items.
func (s *Items) Len() int { return s.count }

// Min returns the first item.
func (s *Items) Min() (Item, bool) {
	if s.count == 0 {
		return Item{}, false
	}
	return s.chunks[0][0], true
}

// max returns the last item. Precondition: there is one.
func (s *Items) max() Item {
	last := s.chunks[len(s.chunks)-1]
	return last[len(last)-1]
}

// All yields the items in order.
func (s *Items) All() iter.Seq[Item] {
	return func(yield func(Item) bool) {
		for _, chunk := range s.chunks {
			for _, i := range chunk {
				if !yield(i) {
					return
				}
			}
		}
	}
}

// Insert adds an item, unless the set has it.
func (s *Items) Insert(i Item) {
	if s.count == 0 || Less(s.max(), i) {
		s.append(i)
		return
	}
	c, at, found := s.search(i)
	if found {
		return
	}
	if full := s.chunks[c]; len(full) == chunkItems {
		const half = chunkItems / 2
		s.chunks[c] = full[:half]
		s.chunks = slices.Insert(s.chunks, c+1, append(make([]Item, 0, chunkItems), full[half:]...))
		if at > half {
			c, at = c+1, at-half
		}
	}
	s.chunks[c] = slices.Insert(s.chunks[c], at, i)
	s.count++
}

func (s *Items) append(i Item) {
	switch n := len(s.chunks); {
	case n == 0: // there may be a million sets of one item
		s.chunks = [][]Item{{i}}
	case len(s.chunks[n-1]) == chunkItems:
		s.chunks = append(s.chunks, append(make([]Item, 0, chunkItems), i))
	default:
		s.chunks[n-1] = append(s.chunks[n-1], i)
	}
	s.count++
}

// Delete removes an item, if the set has it.
func (s *Items) Delete(i Item) {
	switch {
	case s.count == 0:
	case s.chunks[0][0] == i:
		s.deleteAt(0, 0)
	case !Less(s.max(), i):
		if c, at, found := s.search(i); found {
			s.deleteAt(c, at)
		}
	}
}

// truncate keeps the first n items.
func (s *Items) truncate(n int) {
	for s.count > n {
		c := len(s.chunks) - 1
		s.deleteAt(c, len(s.chunks[c])-1)
	}
}

func (s *Items) deleteAt(c, at int) {
	s.count--
	s.chunks[c] = slices.Delete(s.chunks[c], at, at+1)
	if len(s.chunks[c]) == 0 && len(s.chunks) > 1 {
		s.chunks = slices.Delete(s.chunks, c, c+1)
	}
}

// search returns the chunk and the position of the first item that is not less than i.
// Precondition: there is such an item.
func (s *Items) search(i Item) (c, at int, found bool) {
	c, _ = slices.BinarySearchFunc(s.chunks, i, func(chunk []Item, i Item) int { return Compare(chunk[len(chunk)-1], i) })
	at, found = slices.BinarySearchFunc(s.chunks[c], i, Compare)
	return c, at, found
}
