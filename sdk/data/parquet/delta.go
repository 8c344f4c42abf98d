package parquet

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"slices"

	"github.com/parquet-go/parquet-go"
	meta "github.com/parquet-go/parquet-go/format"
)

// Sizes of a miniblock of 64-bit values. The usual writers put at most 256 values into one, and the
// library accepts 65,536.
const (
	usualMiniblock = 2 << 10
	maxMiniblock   = 512 << 10
)

// decodeDeltas decodes a page in the encoding DELTA_BINARY_PACKED. The format pads the last
// miniblock, and the library insists on that. But earlier releases read a page that ends with its
// last value, so such a page must stay readable.
func decodeDeltas(body []byte) ([]int64, error) {
	numbers, err := parquet.DeltaBinaryPacked.DecodeInt64(nil, body)
	if !errors.Is(err, io.ErrUnexpectedEOF) {
		return numbers, err
	}
	// If the content of the padding matters, values are missing.
	withZeros, zerosErr := decodePaddedDeltas(body, 0)
	withOnes, onesErr := decodePaddedDeltas(body, 0xff)
	if zerosErr != nil || onesErr != nil || !slices.Equal(withZeros, withOnes) {
		return nil, err
	}
	return withZeros, nil
}

func decodePaddedDeltas(body []byte, filler byte) (numbers []int64, err error) {
	for _, size := range []int{usualMiniblock, maxMiniblock} {
		padding := bytes.Repeat([]byte{filler}, size)
		numbers, err = parquet.DeltaBinaryPacked.DecodeInt64(nil, slices.Concat(body, padding))
		if !errors.Is(err, io.ErrUnexpectedEOF) {
			break
		}
	}
	return numbers, err
}

// deltaValues returns the numbers of a delta page. DuckDB writes deltas of more than 32 bits, which
// the library's 32-bit decoder misreads. Truncating the 64-bit sums is right for those, and for
// deltas that wrap around.
func (p *pages) deltaValues(body []byte) (values, error) {
	numbers, err := decodeDeltas(body)
	p.decoded = p.decoded[:0]
	for _, n := range numbers {
		if p.leaf.physical == meta.Int32 {
			p.decoded = binary.NativeEndian.AppendUint32(p.decoded, uint32(n))
		} else {
			p.decoded = binary.NativeEndian.AppendUint64(p.decoded, uint64(n))
		}
	}
	return values{fixed: slices.Clip(p.decoded)}, err
}
