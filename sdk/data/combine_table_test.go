package data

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
	table, r := newCombineTable(combine), rand.New(rand.NewPCG(1, 2))
	for _, records := range []int{10, 100_001, 7} { // a table keeps its size when it is reset
		want, key := map[string]uint64{}, []byte(nil)
		for range records {
			n, v := r.IntN(1+r.IntN(30_000)), r.Uint64()
			key = fmt.Appendf(key[:0], "%s%d", strings.Repeat("k", n%7+n%1000/999*20_000), n)
			want[string(key)] = combine(want[string(key)], v)
			table.add(key, v)
		}
		if records > 10 && len(table.pending) == 0 {
			t.Error("no record is pending")
		}
		got := map[string]uint64{}
		for key, v := range table.all {
			got[string(key)] += *v
		}
		if !maps.Equal(got, want) {
			t.Errorf("%d records: %d keys, want %d, or their values differ", records, len(got), len(want))
		}
		table.reset()
	}
}

func TestCombineTable_CombinesAValueWithPointersAtOnce(t *testing.T) {
	table := newCombineTable(func(a, b []int) []int { return []int{a[0] + b[0]} })
	for i := range minSlotsToDefer {
		table.add(fmt.Append(nil, i), []int{0})
	}
	reused := []int{5}
	table.add([]byte("0"), reused)
	reused[0] = 6
	for key, v := range table.all {
		if string(key) == "0" && (*v)[0] != 5 {
			t.Errorf("the sum is %d, want 5", (*v)[0])
		}
	}
}
