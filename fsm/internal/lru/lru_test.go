package lru_test

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/fanfold/fanfold/fsm/internal/lru"
)

// TestCache_EqualsAList compares the cache with a slice in order of use. A value is its own size.
func TestCache_EqualsAList(t *testing.T) {
	const limit = 20
	c, sizes, order := lru.New[int, int](limit), map[int]int{}, []int(nil)
	r := rand.New(rand.NewPCG(1, 2))
	for range 10_000 {
		key := r.IntN(10)
		others := slices.DeleteFunc(slices.Clone(order), func(k int) bool { return k == key })
		switch present := len(others) < len(order); r.IntN(4) {
		case 0:
			c.Delete(key)
			order = others
		case 1:
			want := 0
			if present {
				want, order = sizes[key], append([]int{key}, others...)
			}
			if got := c.Get(key); got != want {
				t.Fatalf("Get(%d) = %d, want %d", key, got, want)
			}
		default:
			sizes[key] = 1 + r.IntN(1+r.IntN(2*limit))
			c.Put(key, sizes[key], sizes[key])
			order = []int{key}
			total := sizes[key]
			for _, k := range others {
				total += sizes[k]
				if total <= limit {
					order = append(order, k)
				}
			}
		}
		if got := slices.Collect(c.Keys()); !slices.Equal(got, order) {
			t.Fatalf("keys %v, want %v", got, order)
		}
	}
}
