//go:build full

package bench

import (
	"math"
	"math/rand/v2"
	"testing"
)

// noisy returns a ratio as a shared machine measures it: off by about 15%, and sometimes stalled.
func noisy(random *rand.Rand, truth float64) float64 {
	spread := 0.15
	if random.IntN(10) == 0 {
		spread = 1
	}
	return truth * math.Exp(random.NormFloat64()*spread)
}

func TestEstimateRatio_IntervalHoldsTheTruth(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	const trials, truth = 1000, 1.3
	held := 0
	for range trials {
		samples := make([]float64, minRounds)
		for i := range samples {
			samples[i] = noisy(random, truth)
		}
		if r := estimateRatio(samples); r.Low <= truth && truth <= r.High {
			held++
		}
	}
	if held < 930 || held > 970 {
		t.Errorf("%d of %d intervals hold the true ratio, want about 95%%", held, trials)
	}
}

func TestEstimateRatio_FiveRoundsGiveNoInterval(t *testing.T) {
	if r := estimateRatio([]float64{2, 2, 2, 2, 2}); *r != (Ratio{Median: 2}) || r.within(precision) {
		t.Errorf("got %+v, want a median of 2 without an interval", r)
	}
}

func TestPrecise_TellsFivePercentFromNothing(t *testing.T) {
	random := rand.New(rand.NewPCG(3, 4))
	const trials = 100
	different := func(truth float64) (n int) {
		for range trials {
			var samples []float64
			result := &Result{Values: []Value{{Name: "p50"}, {Name: "p99"}}}
			for len(samples) == 0 || !precise(result) {
				for range minRounds {
					samples = append(samples, noisy(random, truth))
				}
				result.Comparisons = []Comparison{{Speedup: estimateRatio(samples)}, {Speedup: &Ratio{1, 0.5, 2}}}
			}
			if r := result.Comparisons[0].Speedup; r.Low > 1 || r.High < 1 {
				n++
			}
		}
		return n
	}
	if same, faster := different(1), different(1.05); same > 10 || faster < 85 {
		t.Errorf("of %d comparisons, %d found a difference that is not there, and %d found one of 5%%", trials, same, faster)
	}
}
