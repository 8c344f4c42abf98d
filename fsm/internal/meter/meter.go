package meter

import "math/bits"

// Meters count attempts and their durations for each queue and task, for the history that a node
// keeps. They are not part of the state, and no entry reads them. Plans point to their meters, so
// counting needs no lookup.

const (
	// SampleMS is the interval of the log's wall time that one Sample covers.
	SampleMS = 5000
	// maxMeters and maxSamples limit memory. Beyond them, attempts count under the zero Route.
	maxMeters  = 100_000
	maxSamples = 16_384
)

// Route names a task in a queue.
type Route struct{ Namespace, Queue, Task string }

// Histogram counts durations of up to 49 days in four buckets for each power of two.
type Histogram [124]uint32

func (h *Histogram) Add(ms int64, n uint32) {
	v := uint32(min(max(ms, 0), 1<<32-1))
	shift := max(bits.Len32(v), 3) - 3
	h[4*shift+int(v>>shift)] += n
}

// Merge adds the counts of another histogram.
func (h *Histogram) Merge(other *Histogram) {
	for i, n := range other {
		h[i] += min(n, ^h[i])
	}
}

// Quantile returns the middle of the bucket that holds the q-quantile, or 0 if h is empty.
func (h *Histogram) Quantile(q float64) (ms int64) {
	var total, seen float64
	for _, n := range h {
		total += float64(n)
	}
	for i, n := range h {
		seen += float64(n)
		if n > 0 && seen >= q*total {
			shift := max(i/4-1, 0)
			return int64(i-4*shift)<<shift + int64(1)<<shift/2
		}
	}
	return 0
}

// Sample is what happened on a route in the SampleMS from WallMS. One interval may have several.
type Sample struct {
	Route
	WallMS                     int64
	Started, Succeeded, Failed uint64
	Wait, Run                  Histogram
}

type Meter struct {
	route   Route
	Waiting int64 // change in runnable tasks since the machine was opened
	sample  *Sample
	round   uint64 // of sample
}

type Meters struct {
	byRoute       map[Route]*Meter
	all           []*Meter
	overflow      Meter
	enabled       bool
	countedIndex  uint64 // entries up to this index have been counted before
	samples       []*Sample
	round         uint64 // ends with each interval, and when the samples are taken
	intervalEndMS int64
}

func (ms *Meters) Of(r Route) *Meter {
	m := ms.byRoute[r]
	if m == nil {
		if len(ms.all) == maxMeters {
			return &ms.overflow
		}
		if ms.byRoute == nil {
			ms.byRoute = make(map[Route]*Meter)
		}
		m = &Meter{route: r}
		ms.byRoute[r], ms.all = m, append(ms.all, m)
	}
	return m
}

func (ms *Meters) Waiting() map[Route]int64 {
	all := map[Route]int64{}
	for _, m := range ms.all {
		if m.Waiting != 0 {
			all[m.route] = m.Waiting
		}
	}
	return all
}

// Start makes the entries after an index produce samples.
func (ms *Meters) Start(after uint64) { ms.enabled, ms.countedIndex = true, after }

// SkipThrough keeps the entries up to an index from being counted again when they are replayed.
func (ms *Meters) SkipThrough(index uint64) { ms.countedIndex = max(ms.countedIndex, index) }

// Counts reports whether the entry at an index produces samples.
func (ms *Meters) Counts(index uint64) bool { return ms.enabled && index > ms.countedIndex }

// SampleAt returns the sample in which a meter counts at a wall time.
func (ms *Meters) SampleAt(m *Meter, wallMS int64) *Sample {
	if wallMS >= ms.intervalEndMS || wallMS < ms.intervalEndMS-SampleMS {
		ms.round, ms.intervalEndMS = ms.round+1, wallMS-wallMS%SampleMS+SampleMS
	}
	if m.round == ms.round {
		return m.sample
	}
	if len(ms.samples) >= maxSamples {
		m = &ms.overflow
		if len(ms.samples) > maxSamples {
			return m.sample
		}
	}
	m.sample, m.round = &Sample{Route: m.route, WallMS: ms.intervalEndMS - SampleMS}, ms.round
	ms.samples = append(ms.samples, m.sample)
	return m.sample
}

// Take returns the samples since its previous call, oldest first, and the last entry that they
// include, given the last one that was applied.
func (ms *Meters) Take(applied uint64) (samples []*Sample, index uint64) {
	samples = ms.samples
	ms.samples, ms.round = nil, ms.round+1
	for _, m := range ms.all {
		m.sample = nil
	}
	return samples, max(applied, ms.countedIndex)
}
