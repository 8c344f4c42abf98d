package parquet

import (
	"bytes"
	"encoding/binary"
	"slices"
	"testing"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/encoding"
)

func TestDecodeDeltas_NeedsEveryValueButNoPadding(t *testing.T) {
	for _, count := range []int{3, 40, 131} {
		var want []int64
		for i := range count {
			want = append(want, int64(i*i*7919%1000))
		}
		page, err := parquet.DeltaBinaryPacked.EncodeInt64(nil, want)
		if err != nil {
			t.Fatal(err)
		}
		unpadded := 0
		for size := range len(page) {
			got, err := decodeDeltas(page[:size])
			if err == nil && !slices.Equal(got, want) {
				t.Errorf("%d of %d bytes give %v, want %v or an error", size, len(page), got, want)
			}
			if err == nil {
				unpadded++
			}
		}
		if unpadded == 0 {
			t.Errorf("no page of %d values is read without its padding", count)
		}
	}
}

func TestDecodeDeltas_PadsAnUnusuallyLargeMiniblock(t *testing.T) {
	page := binary.AppendUvarint(nil, 1<<16) // values in a block
	page = append(page, 1, 3, 2*5)           // miniblocks, values, and the first value in zigzag form
	page = append(page, 0, 8, 1, 2)          // the least delta, the bit width, and two deltas
	if got, err := decodeDeltas(page); err != nil || !slices.Equal(got, []int64{5, 6, 8}) {
		t.Errorf("got %v, %v", got, err)
	}
}

// unpaddedDeltas writes pages that end with their last value, if that value's last byte is not zero.
type unpaddedDeltas struct{ deltaEncoding }

// deltaEncoding renames the interface, whose method Encoding an embedded field would otherwise hide.
type deltaEncoding = encoding.Encoding

func (e unpaddedDeltas) EncodeInt32(dst []byte, src []int32) ([]byte, error) {
	page, err := e.deltaEncoding.EncodeInt32(dst, src)
	return bytes.TrimRight(page, "\x00"), err
}

func (e unpaddedDeltas) EncodeInt64(dst []byte, src []int64) ([]byte, error) {
	page, err := e.deltaEncoding.EncodeInt64(dst, src)
	return bytes.TrimRight(page, "\x00"), err
}

func TestRead_AcceptsDeltaPagesWithoutPadding(t *testing.T) {
	type row struct {
		Narrow int32 `json:"narrow" parquet:"narrow"`
		Wide   int64 `json:"wide" parquet:"wide"`
	}
	want := []row{{-5, 1 << 40}, {-4, 1<<40 + 1}, {995, 1<<40 + 1000}}
	deltas := unpaddedDeltas{&parquet.DeltaBinaryPacked}
	schema := parquet.NewSchema("row", parquet.Group{
		"narrow": parquet.Encoded(parquet.Int(32), deltas),
		"wide":   parquet.Encoded(parquet.Int(64), deltas),
	})
	var file bytes.Buffer
	must(t, parquet.Write(&file, want, schema))

	got, err := readAll[row](file.Bytes(), int64(file.Len()))
	must(t, err)
	if !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
