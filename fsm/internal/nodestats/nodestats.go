// Package nodestats collects a node's statistics about the state machine. Meters counts attempts
// and their durations by queue and task, for the node's metrics history. Work counts what applying
// an entry cost.
//
// The statistics are not replicated and may differ between nodes, so the effect of an entry must
// never depend on them. The types are not safe for concurrent use. The package imports only the
// standard library.
package nodestats

import (
	"cmp"
	"math/bits"
)

const (
	// SampleMS is the length of the interval that one Sample covers, in the log's wall time.
	SampleMS = 5000
	// maxMeters and maxSamples limit memory. Beyond them, attempts count under the zero Route.
	maxMeters  = 100_000
	maxSamples = 16_384
)

// Route identifies a task type in a queue.
type Route struct{ Namespace, Queue, Task string }

// Compare orders routes by namespace, queue and task.
func (r Route) Compare(to Route) int {
	return cmp.Or(cmp.Compare(r.Namespace, to.Namespace), cmp.Compare(r.Queue, to.Queue), cmp.Compare(r.Task, to.Task))
}

// Histogram counts durations of up to 49 days in four buckets for each power of two.
type Histogram [124]uint32

// Add counts n durations of ms milliseconds.
func (h *Histogram) Add(ms int64, n uint32) {
	v := uint32(min(max(ms, 0), 1<<32-1))
	shift := max(bits.Len32(v), 3) - 3
	h[4*shift+int(v>>shift)] += n
}

// Merge adds the counts of another histogram. Buckets saturate instead of overflowing.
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

// Sample counts the attempts on one route in the interval that starts at WallMS and lasts SampleMS.
// A route can have several samples for one interval, because Take ends the current sample.
type Sample struct {
	Route
	WallMS                     int64
	Started, Succeeded, Failed uint64
	Repeated                   uint64    // those of Failed whose task had failed before
	Recovered                  uint64    // tasks, or steps of functions, that succeeded after a failure
	RunMS                      uint64    // the sum of the durations in Run, and of those of Stopped
	Stopped                    uint64    // attempts that were released, canceled or discarded
	Expired                    uint64    // jobs that missed a deadline to start this task
	SucceededLifeMS            uint64    // only in a sample of jobs; see txn.Tx.MeterJobEnd
	Wait, Run                  Histogram // time in the queue, and duration of the attempt
}

// Meter holds the statistics of one route. Each job.StepPlan points to its meters, so counting
// needs no lookup.
type Meter struct {
	route       Route
	Waiting     int64 // change in runnable tasks since the machine was opened
	SucceededMS int64 // wall time of the latest success since then, or 0
	LastSuccess Span
	Failed      uint64 // attempts since then
	sample      *Sample
	round       uint64 // Meters.round when sample was created
}

// Meters is the set of all meters of a node, with the samples that have not been taken yet. The
// zero value produces no samples until Start is called.
type Meters struct {
	byRoute       map[Route]*Meter
	all           []*Meter
	overflow      Meter
	enabled       bool
	countedIndex  uint64 // entries up to this index were already counted
	samples       []*Sample
	round         uint64 // advances with each interval and each Take
	intervalEndMS int64
	lost          []LostWorker
	errors        map[ErrorGroup]int64         // when each was first seen since the last TakeErrors
	streaks       map[uint64]map[uint32]streak // by session and kind
}

// Of returns the meter of a route, which it creates if necessary. Beyond maxMeters, new routes
// share one overflow meter.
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

// Waiting returns Meter.Waiting for each route where it is not zero.
func (ms *Meters) Waiting() map[Route]int64 {
	all := map[Route]int64{}
	for _, m := range ms.all {
		if m.Waiting != 0 {
			all[m.route] = m.Waiting
		}
	}
	return all
}

// LastSuccesses returns the latest Meter.SucceededMS of each task of a namespace.
func (ms *Meters) LastSuccesses(namespace string) map[string]int64 {
	all := map[string]int64{}
	for _, m := range ms.all {
		if m.route.Namespace == namespace {
			all[m.route.Task] = max(all[m.route.Task], m.SucceededMS)
		}
	}
	return all
}

// Failed returns Meter.Failed for the first limit routes that were used, and the sum of the others
// under the zero Route. A route never changes sides, so no count decreases.
func (ms *Meters) Failed(limit int) map[Route]uint64 {
	all := map[Route]uint64{}
	others := ms.overflow.Failed
	for _, m := range ms.all {
		if len(all) < limit {
			all[m.route] = m.Failed
		} else {
			others += m.Failed
		}
	}
	if len(ms.all) > limit {
		all[Route{}] = others
	}
	return all
}

// Start enables sampling for the entries after an index.
func (ms *Meters) Start(after uint64) { ms.enabled, ms.countedIndex = true, after }

// SkipThrough excludes the entries up to an index from sampling, so that a replay does not count
// them twice.
func (ms *Meters) SkipThrough(index uint64) { ms.countedIndex = max(ms.countedIndex, index) }

// Counts reports whether the entry at an index produces samples.
func (ms *Meters) Counts(index uint64) bool { return ms.enabled && index > ms.countedIndex }

// SampleAt returns m's sample for the interval that contains wallMS, which it creates if necessary.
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

// Take removes and returns the samples since its previous call, oldest first. Given the index of
// the last applied entry, it also returns the index of the last entry that has been counted.
func (ms *Meters) Take(applied uint64) (samples []*Sample, index uint64) {
	samples = ms.samples
	ms.samples, ms.round = nil, ms.round+1
	for _, m := range ms.all {
		m.sample = nil
	}
	return samples, max(applied, ms.countedIndex)
}
