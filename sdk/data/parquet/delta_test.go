package parquet

import (
	"slices"
	"testing"

	"github.com/parquet-go/parquet-go"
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
