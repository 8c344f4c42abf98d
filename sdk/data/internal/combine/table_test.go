package combine

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"
)

// The combiner is not commutative, so the test also sees the order of the records.
func TestCombineTable_MatchesAMap(t *testing.T) {
	combine := func(a, b uint64) uint64 { return 31*a + b }
	table, r := NewTable(combine), rand.New(rand.NewPCG(1, 2))
	for _, records := range []int{10, 100_001, 7} { // a table keeps its size when it is reset
		want, key := map[string]uint64{}, []byte(nil)
		for range records {
			n, v := r.IntN(1+r.IntN(30_000)), r.Uint64()
			key = fmt.Appendf(key[:0], "%s%d", strings.Repeat("k", n%7+n%1000/999*20_000), n)
			want[string(key)] = combine(want[string(key)], v)
			table.Add(key, v)
		}
		if records > 10 && len(table.pending) == 0 {
			t.Error("no record is pending")
		}
		got := map[string]uint64{}
		for key, v := range table.All {
			got[string(key)] += *v
		}
		if !maps.Equal(got, want) {
			t.Errorf("%d records: %d keys, want %d, or their values differ", records, len(got), len(want))
		}
		table.Reset()
	}
}
