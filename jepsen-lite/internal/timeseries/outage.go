package timeseries

import (
	"cmp"
	"slices"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/internal/committedlog"
	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
	"github.com/fanfold/fanfold/jepsen-lite/internal/history"
)

// Completions returns the sorted times at which the results of tasks were appended to the log.
// start is time zero of the run.
func Completions(entries []committedlog.Entry, start time.Time) (times []time.Duration) {
	for _, e := range entries {
		if e.Result == nil || e.AppendedAt.IsZero() {
			continue
		}
		for i, c := range e.Commands {
			if a := e.Result.Answers[i]; c.GetCompleteTask() != nil && a.Refusal == nil && !a.Duplicate {
				times = append(times, e.AppendedAt.Sub(start))
			}
		}
	}
	slices.Sort(times)
	return times
}

// Outage returns the longest time without progress before until. Unlike a gap, it may be shorter
// than GapLeast, as a failover often is.
//
// Progress is a successful operation. While clients only await results, a completed task counts
// too, or a long job would look like an outage. It does not count while any other call is pending,
// or busy workers would hide that clients cannot submit. completions must be sorted.
func Outage(ops []history.Op, completions []time.Duration, faults []evidence.Fault, until time.Duration) (longest Gap) {
	calls := slices.DeleteFunc(slices.Clone(ops), func(op history.Op) bool { return op.Kind == "await" })
	slices.SortFunc(calls, func(a, b history.Op) int { return cmp.Compare(a.Begin, b.Begin) })
	var progress []time.Duration
	var pendingUntil time.Duration
	for _, at := range completions {
		for ; len(calls) > 0 && calls[0].Begin <= at; calls = calls[1:] {
			pendingUntil = max(pendingUntil, calls[0].End)
		}
		if at >= pendingUntil {
			progress = append(progress, at)
		}
	}
	for g := range betweenSuccesses(ops, progress, until) {
		if g.Length() > longest.Length() {
			longest = g
		}
	}
	// Name a fault that was just healed only if no other was active.
	active := slices.DeleteFunc(slices.Clone(faults), func(f evidence.Fault) bool { return f.End <= longest.Begin })
	if longest.Faults = within(active, longest); longest.Faults == nil {
		longest.Faults = within(faults, longest)
	}
	return longest
}
