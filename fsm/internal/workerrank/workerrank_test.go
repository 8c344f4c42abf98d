package workerrank

import (
	"math/rand/v2"
	"slices"
	"sort"
	"testing"
)

func TestPool_AgreesWithSortingAllWorkers(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for workers := 1; workers <= 5; workers++ {
		var list List[int]
		members, ranks := make([]Member[int], workers), make([]Rank, workers)
		for i := range members {
			Join(&members[i], Key{}, &list)
		}
		draw := func(id int) Rank {
			free := random.Uint32N(4)
			return Rank{Idle: random.Uint32N(free + 1), Free: free, ID: uint64(id + 1)}
		}
		for range 2000 {
			if i := random.IntN(workers); random.IntN(10) == 0 {
				members[i].Leave(&list)
				Join(&members[i], Key{}, &list)
				ranks[i] = Rank{}
			} else {
				ranks[i] = draw(i)
				members[i].Update(i, ranks[i])
			}
			var want []int
			for i, r := range ranks {
				if r.Free > 0 {
					want = append(want, i)
				}
			}
			sort.Slice(want, func(a, b int) bool { return ranks[want[a]].Before(ranks[want[b]]) })
			p, from := list[0], draw(random.IntN(workers))
			if got := slices.Collect(p.Free); !slices.Equal(got, want) {
				t.Fatalf("ranks %v: the order is %v, want %v", ranks, got, want)
			}
			if got, ok := p.First(); ok != (len(want) > 0) || (ok && got != want[0]) {
				t.Fatalf("ranks %v: First is %d, %t", ranks, got, ok)
			}
			want = slices.DeleteFunc(want, func(i int) bool { return ranks[i].Before(from) })
			if got, ok := p.FirstFrom(from); ok != (len(want) > 0) || (ok && got != want[0]) {
				t.Fatalf("ranks %v: FirstFrom(%v) is %d, %t", ranks, from, got, ok)
			}
		}
	}
}
