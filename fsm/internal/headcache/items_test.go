package headcache

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/fanfold/fanfold/fsm/internal/record"
)

func TestItems_AgreesWithAMap(t *testing.T) {
	for seed := range uint64(30) {
		random := rand.New(rand.NewPCG(seed, 0))
		var items Items
		model := map[Item]bool{}
		spread := 1 + random.Uint64N(100) // from a queue to random order
		for step := range uint64(1500) {
			i := Item{Major: step/16 + random.Uint64N(spread), Minor: random.Uint64N(2), Ref: record.TaskRef{Step: random.Uint32N(2)}}
			switch n := random.IntN(1000); {
			case n < 600:
				items.Insert(i)
				model[i] = true
			case n < 995:
				if first, ok := items.Min(); ok && n%3 == 0 {
					i = first
				}
				items.Delete(i)
				delete(model, i)
			default:
				keep := random.IntN(len(model) + 1)
				items.truncate(keep)
				for _, i := range slices.SortedFunc(maps.Keys(model), Compare)[keep:] {
					delete(model, i)
				}
			}
			got := slices.Collect(items.All())
			same := len(got) == len(model) && items.Len() == len(model)
			for at, i := range got {
				same = same && model[i] && (at == 0 || Less(got[at-1], i))
			}
			if first, ok := items.Min(); !same || ok != (len(got) > 0) || (ok && first != got[0]) {
				t.Fatalf("seed %d, step %d: got %v, want %v", seed, step, got, model)
			}
		}
	}
}
