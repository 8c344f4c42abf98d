package main

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"
)

const (
	// maxGrowth is how much higher a measure may be in the last sixth of a run than in the second.
	// The first sixth fills caches and the log. A measure that falls passes.
	maxGrowth = 0.2
	// minRate is the share of the requested rate below which a run proves nothing.
	minRate = 0.95
)

// measure is a quantity that must not grow.
type measure struct {
	name    string
	values  func(sample) []float64
	summary func([]float64) float64
}

var (
	disk       = measure{"data directory, MiB", ofNodes(func(n nodeSample) float64 { return n.Disk }), mean}
	memory     = measure{"resident memory, MiB", ofNodes(func(n nodeSample) float64 { return n.Memory }), mean}
	goroutines = measure{"goroutines", ofNodes(func(n nodeSample) float64 { return n.Goroutines }), mean}

	survivorMemory     = measure{"memory of " + nodeID(survivor) + ", MiB", ofSurvivor(memory), mean}
	survivorGoroutines = measure{"goroutines of " + nodeID(survivor), ofSurvivor(goroutines), mean}

	// The median over the intervals: a mean would measure the length of two elections.
	latency = measure{"p99 latency, ms", func(s sample) []float64 { return []float64{s.P99} }, median}
	rate    = measure{"jobs per second", func(s sample) []float64 { return []float64{s.Rate} }, mean}
)

func ofNodes(field func(nodeSample) float64) func(sample) []float64 {
	return func(s sample) (all []float64) {
		for _, n := range s.Nodes {
			all = append(all, field(n))
		}
		return all
	}
}

// ofSurvivor restricts a measure to the node that is never restarted.
func ofSurvivor(m measure) func(sample) []float64 {
	return func(s sample) []float64 {
		s.Nodes = slices.DeleteFunc(slices.Clone(s.Nodes), func(n nodeSample) bool { return n.ID != nodeID(survivor) })
		return m.values(s)
	}
}

// trend is a measure in the two compared periods.
type trend struct {
	name        string
	early, late float64
}

func (t trend) String() string {
	return fmt.Sprintf("%-22s %8.1f -> %8.1f (%+.1f%%)", t.name, t.early, t.late, 100*(t.late/t.early-1))
}

// judge compares the last sixth of a run with its second.
func judge(samples []sample, total time.Duration, wantRate int) (trends []trend, err error) {
	early, late := between(samples, total/6, total/3), between(samples, total-total/6, total)
	if want := max(1, int(total/6/sampleInterval)*9/10); len(early) < want || len(late) < want {
		return nil, fmt.Errorf("the compared periods have %d and %d samples, and need %d", len(early), len(late), want)
	}
	for _, m := range []measure{disk, memory, goroutines, survivorMemory, survivorGoroutines, latency} {
		t := trend{m.name, m.over(early), m.over(late)}
		trends = append(trends, t)
		if t.early == 0 || t.late == 0 {
			err = errors.Join(err, fmt.Errorf("%s was not measured", m.name))
		} else if t.late > t.early*(1+maxGrowth) {
			err = errors.Join(err, fmt.Errorf("%s grew from %.1f to %.1f", m.name, t.early, t.late))
		}
	}
	t := trend{rate.name, rate.over(early), rate.over(late)}
	if slowest := min(t.early, t.late); slowest < minRate*float64(wantRate) {
		err = errors.Join(err, fmt.Errorf("the cluster took %.0f jobs per second instead of %d", slowest, wantRate))
	}
	return append(trends, t), err
}

func between(samples []sample, from, to time.Duration) []sample {
	return slices.DeleteFunc(slices.Clone(samples), func(s sample) bool {
		return s.Seconds <= from.Seconds() || s.Seconds > to.Seconds()
	})
}

// over summarizes the measure over the samples. It returns 0 if they have no values.
func (m measure) over(samples []sample) float64 {
	var all []float64
	for _, s := range samples {
		all = append(all, m.values(s)...)
	}
	if len(all) == 0 {
		return 0
	}
	return m.summary(all)
}

func mean(values []float64) (sum float64) {
	for _, v := range values {
		sum += v
	}
	return sum / float64(len(values))
}

func median(values []float64) float64 { return slices.Sorted(slices.Values(values))[len(values)/2] }

// nonzero names every counter that is not zero.
func nonzero(counters map[string]uint64) (err error) {
	for _, name := range slices.Sorted(maps.Keys(counters)) {
		if counters[name] != 0 {
			err = errors.Join(err, fmt.Errorf("%s is %d", name, counters[name]))
		}
	}
	return err
}
