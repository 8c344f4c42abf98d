package parquet

import (
	"encoding/binary"
	"errors"
	"io"
	"slices"

	"github.com/parquet-go/parquet-go"
)

// decodeIndexes decodes a page of dictionary indexes: a byte with their width in bits, and then runs.
// The format pads a bit-packed run to a multiple of eight values, and the library insists on that.
// But earlier releases read a page that ends with its last value, so such a page must stay readable.
func decodeIndexes(buffer []int32, body []byte) ([]int32, error) {
	indexes, err := parquet.RLEDictionary.DecodeInt32(buffer, body)
	if !errors.Is(err, io.ErrUnexpectedEOF) {
		return indexes, err
	}
	width := int(body[0])
	missing := missingPadding(body[1:], width)
	if missing == 0 {
		return nil, err
	}
	indexes, err = parquet.RLEDictionary.DecodeInt32(buffer, slices.Concat(body, make([]byte, missing)))
	if err != nil {
		return nil, err
	}
	// A value that has bits in the padding was not in the page, so a row that needs it must fail.
	absent := (8*missing + width - 1) / width
	return indexes[:len(indexes)-absent], nil
}

// missingPadding returns how many bytes the last group of a final bit-packed run lacks. It returns 0
// if the runs are complete, or end anywhere else.
func missingPadding(runs []byte, width int) int {
	for len(runs) > 0 {
		header, headerSize := binary.Uvarint(runs)
		if headerSize <= 0 || header > maxPageEntries {
			return 0
		}
		isPacked := header&1 == 1
		size := (width + 7) / 8 // one value, which is repeated
		if isPacked {
			size = int(header>>1) * width
		}
		missing := headerSize + size - len(runs)
		switch {
		case missing <= 0:
			runs = runs[headerSize+size:]
		case isPacked && missing < width:
			return missing
		default:
			return 0
		}
	}
	return 0
}
