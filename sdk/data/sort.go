package data

import (
	"bytes"
	"cmp"
	"math/bits"
	"slices"
)

// A sort that compares looks at two keys, somewhere in the buffer, whenever their prefixes are equal, and most records share their key with many
// others. So places are dealt out by the bits of their prefixes, which keeps equal ones as they came, and a key is looked at once for each further
// eight bytes that it shares with another.

const (
	// dealtMin is from how many places on it pays to deal them out.
	dealtMin = 48
	// depthMax is after how many equal bytes keys are compared.
	depthMax = 64
)

// sort orders the places by bucket and key, and those of equal keys as they came.
func (b *buffer) sort() {
	b.other = slices.Grow(b.other[:0], len(b.places))[:len(b.places)]
	if b.hashed() {
		b.sortFrom(b.places, 7)
	} else {
		b.sortFrom(b.places, 8)
	}
}

// sortFrom sorts places whose prefixes go as far as byte depth of their keys.
func (b *buffer) sortFrom(places []place, depth uint32) {
	sortByPrefix(places, b.other)
	for len(places) > 1 {
		first, n := places[0], 1
		same := first.keySize <= depth
		for ; n < len(places) && places[n].prefix == first.prefix; n++ {
			same = same && places[n].keySize == first.keySize
		}
		if n > 1 && !same {
			b.sortTied(places[:n], depth)
		}
		places = places[n:]
	}
}

// sortTied sorts places of one prefix by what follows it.
func (b *buffer) sortTied(places []place, depth uint32) {
	if depth >= depthMax {
		slices.SortFunc(places, func(x, y place) int {
			return cmp.Or(bytes.Compare(b.at(x.key, x.keySize), b.at(y.key, y.keySize)), cmp.Compare(x.key, y.key))
		})
		return
	}
	prefix := places[0].prefix
	for i, p := range places {
		places[i].prefix = prefixOf(b.at(p.key, p.keySize)[min(depth, p.keySize):])
	}
	b.sortFrom(places, depth+8)
	for i := range places {
		places[i].prefix = prefix
	}
}

// sortByPrefix is stable. room is at least as long as places.
func sortByPrefix(places, room []place) {
	if len(places) < dealtMin {
		for i, p := range places {
			for ; i > 0 && places[i-1].prefix > p.prefix; i-- {
				places[i] = places[i-1]
			}
			places[i] = p
		}
		return
	}
	var differ uint64
	for _, p := range places {
		differ |= p.prefix ^ places[0].prefix
	}
	if differ == 0 {
		return
	}
	shift := max(0, bits.Len64(differ)-8) & 63 // to the first eight bits that tell some apart
	var ends [256]uint32
	for _, p := range places {
		ends[byte(p.prefix>>shift)]++
	}
	sum := uint32(0)
	for i, n := range &ends {
		ends[i], sum = sum, sum+n
	}
	for _, p := range places {
		end := &ends[byte(p.prefix>>shift)]
		room[*end] = p
		*end++
	}
	copy(places, room)
	start := uint32(0)
	for _, end := range &ends {
		if end-start > 1 {
			sortByPrefix(places[start:end], room)
		}
		start = end
	}
}
