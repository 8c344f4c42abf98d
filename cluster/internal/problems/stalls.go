package problems

import (
	"fmt"
	"slices"
	"time"

	"github.com/fanfold/fanfold/cluster/internal/humanize"
	"github.com/fanfold/fanfold/cluster/internal/metrichistory"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// A queue that is backed up or throttled usually still moves. It is severe if it has stalled, or if
// its work is late (latency.go).

const (
	// hungAfter is the age from which an attempt that holds up other tasks can count as hung.
	hungAfter = 15 * time.Minute
	// longPause is the length from which a reported rate limit is probably a mistake.
	longPause = 2 * time.Hour
)

// stalled reports whether a task waits for something that is not about to end.
func (f *Facts) stalled(task string, t fsm.WaitingTask) bool {
	if !f.lasts(t.SinceMS, stalledAfter) {
		return false
	}
	if t.Throttle.Held && t.Throttle.Limit == nil {
		return t.Throttle.UntilMS-f.NowMS > longPause.Milliseconds() || f.startsInVain(task)
	}
	return f.hung(t.Holder)
}

// hung reports whether an attempt has run for so long that it is not about to end. A task
// without a recent success has no usual duration. Its attempt counts as hung after hungAfter, unless
// a timeout or a heartbeat timeout will end it.
func (f *Facts) hung(a fsm.SlotHolder) bool {
	if !f.lasts(a.SinceMS, hungAfter) {
		return false
	}
	if usual, known := f.usualMS(a.Task); known {
		return f.NowMS-a.SinceMS > slowFactor*usual
	}
	return !a.Supervised
}

// stuck reports whether the job that holds a key or a schedule needs an operator to continue.
// The job is judged by the cause that `fanfold explain` gives, which may lie in a child job.
func (f *Facts) stuck(h fsm.Holdup) bool {
	return h.Stuck || f.hung(h.Attempt) || f.lasts(h.PausedMS, stalledAfter) || h.Failures >= minRetryFailures
}

// startsInVain reports whether attempts of a task have kept starting for hungAfter without a
// success. Rate-limited ones do not count as failures, so they can go on forever.
func (f *Facts) startsInVain(task string) bool {
	var latestMS int64
	for _, in := range slices.Backward(f.intervals(metrichistory.Key{Task: task})) {
		if in.Succeeded > 0 {
			break
		}
		if in.Started > 0 {
			latestMS = max(latestMS, in.StartMS)
			if latestMS-in.EndMS >= hungAfter.Milliseconds() {
				return true
			}
		}
	}
	return false
}

// neverStarts reports whether a queue or task has had a backlog again and again for stalledAfter,
// and no start. Tasks that expire or are replaced never grow old enough to show that.
func (f *Facts) neverStarts(k metrichistory.Key) bool {
	sinceMS := f.NowMS
	for _, in := range slices.Backward(f.intervals(k)) {
		if in.Started+in.Succeeded > 0 || sinceMS-in.EndMS >= stalledAfter.Milliseconds() {
			break
		}
		if in.Backlog > 0 {
			sinceMS = in.StartMS
		}
	}
	return f.lasts(sinceMS, stalledAfter)
}

// mostUrgent returns the route of a queue for which pick returns a stalled task, or else the oldest
// task. It returns nil if there is no task.
func (f *Facts) mostUrgent(queue string, pick func(*fsm.WaitingRoute) fsm.WaitingTask) (oldest *fsm.WaitingRoute) {
	for i := range f.routes[queue] {
		r := &f.routes[queue][i]
		switch {
		case pick(r).SinceMS == 0:
		case f.stalled(r.Task, pick(r)):
			return r
		case oldest == nil || pick(r).SinceMS < pick(oldest).SinceMS:
			oldest = r
		}
	}
	return oldest
}

// describeHolder names the attempt that a task waits for, if that has run for long.
func (f *Facts) describeHolder(p *apiv1.Problem, t fsm.WaitingTask) {
	h := t.Holder
	if !f.lasts(h.SinceMS, LongAttempt) {
		return
	}
	p.Worker = h.Worker
	p.Evidence += fmt.Sprintf(" The newest attempt in the way, of task %s, has run for %s on worker %s. It is %s.",
		h.Task, f.age(h.SinceMS), h.Worker, describe(h.Subject))
	p.Advice = "If its handler hangs, restart that worker and give the task a timeout. Otherwise: " + p.Advice
	if h.Step != "" {
		p.Command = f.explain(h.Subject)
	}
	about(p, h.Subject)
}

// describePause advises on a route that is paused, rather than at a limit.
func (f *Facts) describePause(p *apiv1.Problem, r *fsm.WaitingRoute) {
	t := r.Throttled
	p.Task = r.Task
	p.Evidence += " The pause ends in " + humanize.Millis(max(0, t.Throttle.UntilMS-f.NowMS)) + "."
	p.Advice = "Wait, or lift the pause."
	words := []string{"limit", "delete", "task", "--kind", "pause"}
	if t.Throttle.Limit == nil { // a handler has reported it, and an operator's pause should stay
		words = append(words, "--per-partition")
	}
	if partition := t.Throttle.Limit.GetPartition(); partition != "" {
		words = append(words, "--partition="+partition)
	}
	p.Command = f.commandOn(r.Task, words...)
	if !f.HasBulk {
		p.Advice = "Wait. Lifting the pause needs a finished cluster upgrade."
		p.Command = f.explain(t.Subject)
	}
}
