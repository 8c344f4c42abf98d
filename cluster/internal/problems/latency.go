package problems

import (
	"time"

	"github.com/fanfold/fanfold/cluster/internal/humanize"
	"github.com/fanfold/fanfold/cluster/internal/metrichistory"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// defaultLatencyTarget is generous, because nobody has said that the queue's work is urgent.
const defaultLatencyTarget = 20 * time.Minute

func hasTarget(q *apiv1.Queue) bool { return q.GetSettings().GetLatencyTargetMs() != 0 }

func targetOf(q *apiv1.Queue) time.Duration {
	if hasTarget(q) {
		return time.Duration(q.GetSettings().GetLatencyTargetMs()) * time.Millisecond
	}
	return defaultLatencyTarget
}

// late reports whether work for a queue that is due since a time has missed the queue's target.
func (f *Facts) late(q *apiv1.Queue, sinceMS int64) bool {
	return sinceMS != 0 && !q.GetPaused() && f.lasts(max(sinceMS, f.ResumedMS[q.GetName()]), targetOf(q))
}

func missedTarget(q *apiv1.Queue) string {
	if hasTarget(q) {
		return " The wait exceeds the latency target of " + humanize.Duration(targetOf(q)) + "."
	}
	return " The wait exceeds the default latency target of " + humanize.Duration(targetOf(q)) + "."
}

// unthrottledSince moves the start of a wait past the part that a limit or a pause has asked for.
func (f *Facts) unthrottledSince(lane fsm.TaskLane, sinceMS int64) int64 {
	return max(sinceMS, f.ThrottledMS[lane], f.ThrottledMS[lane.WholeRoute()])
}

// lateForSlot reports whether a task has waited for a slot for so long that users are affected.
func (f *Facts) lateForSlot(q *apiv1.Queue, t fsm.WaitingTask) bool {
	// All items of a map are ready when it begins, and then wait for each other.
	if t.SinceMS == 0 || t.SiblingRuns {
		return false
	}
	sinceMS := f.unthrottledSince(t.Lane, t.SinceMS)
	for _, task := range t.Siblings {
		for _, in := range f.intervals(metrichistory.Key{Task: task}) {
			if in.Started+in.Succeeded > 0 {
				sinceMS = max(sinceMS, in.EndMS)
			}
		}
	}
	return f.late(q, sinceMS) && (hasTarget(q) || f.fallsBehind(q, sinceMS))
}

// fallsBehind reports whether a queue has started tasks since a time, but has not shortened its
// backlog by a tenth of their number. Without that margin, a steady backlog would shrink half of
// the time. A queue that starts nothing has long tasks or hung ones, which stalled tells apart.
func (f *Facts) fallsBehind(q *apiv1.Queue, sinceMS int64) bool {
	peak := q.GetPending()
	var started uint64
	backlogKnown := false // it is not for the time before this node's start
	for _, in := range f.intervals(metrichistory.Key{Queue: q.GetName()}) {
		if in.EndMS <= sinceMS {
			continue
		}
		if backlogKnown {
			started += in.Started
		}
		backlogKnown = backlogKnown || in.Backlog > 0
		peak = max(peak, in.Backlog)
	}
	return 10*(peak-q.GetPending()) < started
}

// grows reports whether more jobs have lately joined a key's line than can have left it. Nothing
// counts those that left, but each has run the line's first task, and only one at a time.
func (f *Facts) grows(line fsm.ContendedKey) bool {
	var succeeded, runMS uint64
	for _, in := range f.intervals(metrichistory.Key{Task: line.Lane.Task}) {
		if in.EndMS > line.RecentMS {
			succeeded += in.Succeeded
			runMS += in.Succeeded * uint64(in.RunP50)
		}
	}
	if succeeded == 0 { // its holder is long or hung, which stuck tells apart
		return false
	}
	inSequence := uint64(max(0, f.NowMS-line.RecentMS))/max(runMS/succeeded, 1) + 1
	return line.Joined > min(succeeded, inSequence)
}
