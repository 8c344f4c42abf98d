package spill

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"math/bits"
	"slices"

	"github.com/cespare/xxhash/v2"
)

// The buffer uses a stable most-significant-digit radix sort on the entries' prefixes. A comparison
// sort would fetch two keys from random places in the buffer whenever their prefixes are equal, and
// most records share their key with many others. The radix sort reads a key only once for every
// further eight bytes that it shares with another key.

const (
	// minRadixSort is the number of entries from which a radix sort is faster than an insertion
	// sort.
	minRadixSort = 48
	// maxRadixDepth is the length of a common key prefix at which the sort falls back to comparing
	// keys.
	maxRadixDepth = 64
)

// sort orders the entries by bucket and key. Equal keys stay in insertion order.
func (b *Buffer) sort() {
	b.scratch = slices.Grow(b.scratch[:0], len(b.entries))[:len(b.entries)]
	if b.Hashed() {
		b.sortFrom(b.entries, 7)
	} else {
		b.sortFrom(b.entries, 8)
	}
}

// sortFrom sorts entries whose prefixes cover their keys up to byte depth.
func (b *Buffer) sortFrom(places []sortEntry, depth uint32) {
	sortByPrefix(places, b.scratch)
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

// sortTied sorts entries with equal prefixes by the key bytes from depth on.
func (b *Buffer) sortTied(places []sortEntry, depth uint32) {
	if depth >= maxRadixDepth {
		slices.SortFunc(places, func(x, y sortEntry) int {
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

// sortByPrefix sorts entries stably by prefix. room is scratch space of at least the same length.
func sortByPrefix(places, room []sortEntry) {
	if len(places) < minRadixSort {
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
	// The digit is the eight bits that start at the highest bit in which the prefixes differ.
	shift := max(0, bits.Len64(differ)-8) & 63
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

// Partitioner assigns keys to buckets, either by hash or by range.
type Partitioner struct {
	Buckets int
	// Bounds holds the Buckets-1 range boundaries in ascending order. It is nil for hash
	// partitioning.
	Bounds [][]byte
	// Grouped means that keys are those of EndGrouped, and only their groups are hashed.
	Grouped bool
}

// EndGrouped completes a key for a secondary sort: a group of the given size, followed by the order
// within it. Neither may be a prefix of another of its kind.
func EndGrouped(key []byte, groupSize int) []byte {
	return binary.BigEndian.AppendUint32(key, uint32(groupSize))
}

// GroupOf returns the group of a key from EndGrouped.
func GroupOf(key []byte) []byte { return key[:binary.BigEndian.Uint32(key[len(key)-4:])] }

// Hashed reports whether keys are spread over several buckets by hash. If so, the first byte of a
// sortEntry's prefix is its bucket.
func (d *Partitioner) Hashed() bool { return d.Bounds == nil && d.Buckets > 1 }

// BucketOf returns the bucket of a key under hash partitioning.
func (d *Partitioner) BucketOf(key []byte) int {
	if d.Grouped {
		key = GroupOf(key)
	}
	bucket, _ := bits.Mul64(xxhash.Sum64(key), uint64(d.Buckets))
	return int(bucket)
}
