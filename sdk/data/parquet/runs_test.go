package parquet

import (
	"slices"
	"testing"
)

func TestDecodeIndexes_ReturnsOnlyTheValuesThatThePageHas(t *testing.T) {
	// The width is 5 bits. A run repeats 7 three times, and a packed group has the numbers 1 to 8.
	page := []byte{5, 3 << 1, 7, 1<<1 | 1, 0x41, 0x0c, 0x52, 0xcc, 0x41}
	all := []int32{7, 7, 7, 1, 2, 3, 4, 5, 6, 7, 8}
	for size, count := range map[int]int{9: 11, 8: 9, 7: 7, 6: 6, 5: 4, 3: 3} {
		got, err := decodeIndexes(nil, page[:size])
		if err != nil || !slices.Equal(got, all[:count]) {
			t.Errorf("%d bytes give %v, %v, want %v", size, got, err, all[:count])
		}
	}
	for _, size := range []int{2, 4} { // each ends with the header of a run
		if got, err := decodeIndexes(nil, page[:size]); err == nil {
			t.Errorf("%d bytes give %v, want an error", size, got)
		}
	}
}
