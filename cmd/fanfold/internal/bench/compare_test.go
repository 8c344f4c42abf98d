//go:build full

package bench

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestSummarize_PairsTheTurnsOfARound(t *testing.T) {
	// The machine's speed changes sixteenfold between rounds. This binary is twice as fast throughout.
	rounds := func(factor float64) (all []*Result) {
		for _, speed := range []float64{1, 1, 1, 16, 256, 256, 256} {
			all = append(all, &Result{Values: []Value{{"rate", speed * factor, "tasks/s"}, {"time", 256 / speed / factor, "ms"}, {"CPU", 0, "us"}}})
		}
		return all
	}
	twice, same := &Ratio{2, 2, 2}, &Ratio{1, 1, 1}
	want := []Comparison{{16, twice, same}, {16, twice, same}, {}}
	if diff := cmp.Diff(want, summarize(rounds(2), rounds(1), rounds(1)).Comparisons); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}
