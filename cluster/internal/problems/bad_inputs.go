package problems

import (
	"slices"

	"github.com/fanfold/fanfold/cluster/internal/metrichistory"
	"github.com/fanfold/fanfold/fsm"
)

// When a batch ends, only its bad inputs are left, and nothing succeeds any more. The same is true
// in an outage. But there, new tasks keep failing ever longer after the last success.

// badInputs returns how many tasks of a name are being retried if their own inputs explain that,
// and otherwise 0. Each must have begun beside successes: the newest beside one, and the newest n
// beside so many that they are at most a tenth. An old retry thus lends its successes to no outage.
func (f *Facts) badInputs(task string) uint64 {
	var all fsm.RouteCensus
	var lastMS int64
	for _, r := range f.Census {
		if r.Task == task {
			all.Failing = append(all.Failing, r.Failing...)
			lastMS = max(lastMS, r.MostFailed.LastMS)
		}
	}
	if len(all.Failing) >= manyFailures {
		return 0
	}
	var began []int64
	for _, t := range all.Failing {
		began = append(began, t.BeganMS)
		lastMS = max(lastMS, t.BeganMS)
	}
	slices.Sort(began)
	for _, t := range all.Failing {
		older, _ := slices.BinarySearch(began, t.BeganMS)
		succeeded := f.successesBeside(task, t.BeganMS-stalledAfter.Milliseconds(), lastMS)
		since := attempts{failed: uint64(len(began) - older), succeeded: max(succeeded, t.ItemsSucceeded)}
		largeShare := since.failed > 1 && since.excess() > 0
		if t.MayBlock || since.succeeded == 0 || largeShare {
			return 0
		}
	}
	return uint64(len(began))
}

// successesBeside counts the successes of a task name from a time until its latest failure. Later
// ones may follow a repair, and so say nothing about the cause.
func (f *Facts) successesBeside(task string, fromMS, failedMS int64) (succeeded uint64) {
	// Later backoffs outlast the history, which then no longer has the time between two failures.
	old := f.lasts(fromMS, endedFor)
	for _, in := range f.intervals(metrichistory.Key{Task: task}) {
		if in.EndMS > fromMS && (old || in.StartMS <= failedMS) {
			succeeded += in.Succeeded
		}
	}
	switch latestMS := f.Succeeded[task]; { // exact, but lost in a restart
	case latestMS == 0:
	case latestMS < fromMS:
		return 0
	case old:
		return max(succeeded, 1)
	}
	return succeeded
}
