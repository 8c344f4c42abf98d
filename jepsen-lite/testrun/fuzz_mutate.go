package testrun

import (
	"bytes"
	"math/rand/v2"
	"slices"
)

// edges are byte strings that tend to break decoders: extreme sizes as varints, fixed-width
// integers and text, and the punctuation of text formats.
var edges = FuzzSeeds(
	"\x00", "\x01", "\x7f", "\x80", "\xff", "\xff\xff", "\x00\x00\x00\x00", "\xff\xff\xff\xff", "\x00\x00\x00\x10", "\x10\x00\x00\x00",
	"\x00\x00\x00\x00\x00\x00\x00\x00", "\xff\xff\xff\xff\xff\xff\xff\xff", "\xff\xff\xff\x07", "\xff\xff\xff\x7f", "\xff\xff\xff\xff\x0f",
	"\xff\xff\xff\xff\xff\xff\xff\xff\x7f", "\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01",
	"0", "-1", "4294967296", "9223372036854775807", "1e999", "null", "[]", "{}", `""`, `\u0000`, `\ud800`, "\ufeff",
	`"`, `\`, ",", ":", "[", "]", "{", "}", "<", "/", ".", "*", "&", "=", " ", "\n", "\r\n",
)

// mutate makes one random change to b, which may splice in a part of the other input.
func mutate(r *rand.Rand, b, other []byte) []byte {
	with := edges[r.IntN(len(edges))]
	if r.IntN(3) == 0 {
		from, to := span(r, other)
		with = other[from:to]
	}
	if len(b) == 0 {
		return append(b, with...)
	}
	from, to := span(r, b)
	switch r.IntN(12) {
	case 0, 1:
		b[from] ^= 1 << r.IntN(8)
	case 2:
		b[from] = byte(r.Uint32())
	case 3, 4:
		b[from] += byte(r.IntN(2)*2 - 1)
	case 5, 6:
		copy(b[from:], with)
	case 7:
		return slices.Replace(b, from, to, with...)
	case 8:
		return slices.Insert(b, r.IntN(len(b)+1), with...)
	case 9:
		return slices.Insert(b, from, bytes.Repeat(b[from:to], 1<<r.IntN(5))...)
	case 10:
		return slices.Delete(b, from, to)
	default:
		return b[:from]
	}
	return b
}

// span returns a random, usually short range of b. It prefers to start near nonzero bytes, because
// paged files are mostly zeros.
func span(r *rand.Rand, b []byte) (from, to int) {
	if len(b) == 0 {
		return 0, 0
	}
	for range 100 {
		from = r.IntN(len(b))
		if slices.Max(b[max(0, from-8):min(len(b), from+8)]) > 0 {
			break
		}
	}
	return from, min(len(b), from+1+r.IntN(1<<r.IntN(8)))
}
