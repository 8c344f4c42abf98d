package bench

import (
	"math"
	"slices"
)

// Ratio is an estimate of a ratio, and its 95% confidence interval.
type Ratio struct {
	Median float64 `json:"median"`
	// Low and High are 0 if there were too few rounds for an interval.
	Low  float64 `json:"low"`
	High float64 `json:"high"`
}

// estimateRatio returns the Hodges-Lehmann estimate of a ratio that was measured repeatedly: the
// median of the geometric means of all pairs of samples. Its interval, from Wilcoxon's signed-rank
// test, is nearly as narrow as a mean's, but a few stalls of the machine hardly move it.
//
// Samples that are zero or not finite are ignored. If none is left, the result is nil.
func estimateRatio(samples []float64) *Ratio {
	samples = slices.DeleteFunc(slices.Clone(samples), func(r float64) bool { return r == 0 || math.IsNaN(r) || math.IsInf(r, 0) })
	if len(samples) == 0 {
		return nil
	}
	var means []float64
	for i, a := range samples {
		for _, b := range samples[i:] {
			means = append(means, math.Sqrt(a*b))
		}
	}
	slices.Sort(means)
	ratio := &Ratio{Median: means[len(means)/2]}

	const z = 1.96 // 95% of a normal distribution is within this many standard deviations
	n := float64(len(samples))
	if excluded := int(math.Floor(float64(len(means))/2 - z*math.Sqrt(n*(n+1)*(2*n+1)/24) - 0.5)); excluded >= 0 {
		ratio.Low, ratio.High = means[excluded], means[len(means)-1-excluded]
	}
	return ratio
}

// within reports whether the interval is at most a fraction away from the estimate on each side.
func (r *Ratio) within(fraction float64) bool {
	return r.Low*(1+fraction) >= r.Median && r.High <= r.Median*(1+fraction)
}
