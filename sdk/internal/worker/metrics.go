package worker

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// outcome is how an attempt ended, as a metric label.
type outcome int

const (
	succeeded outcome = iota
	failed
	discarded
	snoozed
	rateLimited
	returned
	lost
	suspended
	outcomes
)

var outcomeNames = [outcomes]string{"succeeded", "failed", "discarded", "snoozed", "rate_limited", "returned", "lost", "suspended"}

func (a *Attempt) outcomeOf(r *apiv1.Report) outcome {
	if f := a.function.Load(); f != nil && f.suspended.Load() {
		return suspended
	}
	return outcomeOf(r)
}

func outcomeOf(r *apiv1.Report) outcome {
	f := r.GetFailure()
	switch {
	case r == nil:
		return lost
	case r.GetResult() != nil:
		return succeeded
	case f == nil, f.UnreachableMs > 0:
		return returned
	case f.Discard:
		return discarded
	case f.Snooze:
		return snoozed
	case f.RateLimitedMs > 0:
		return rateLimited
	}
	return failed
}

// durationBuckets are the upper bounds of the duration histogram.
var durationBuckets = [...]time.Duration{
	time.Millisecond, 5 * time.Millisecond, 25 * time.Millisecond, 100 * time.Millisecond, 500 * time.Millisecond,
	2500 * time.Millisecond, 10 * time.Second, time.Minute, 5 * time.Minute, 30 * time.Minute, 2 * time.Hour,
}

// taskStats are a worker's metrics for one task.
type taskStats struct {
	ended  [outcomes]uint64
	within [len(durationBuckets) + 1]uint64 // per bucket; the last is +Inf
	took   time.Duration                    // sum of the durations
}

// add counts a finished attempt. took is 0 if the handler has not returned.
func (c *taskStats) add(o outcome, took time.Duration) {
	c.ended[o]++
	if took <= 0 {
		return
	}
	i := 0
	for i < len(durationBuckets) && took > durationBuckets[i] {
		i++
	}
	c.within[i]++
	c.took += took
}

// WriteMetrics writes the Prometheus text format. Task names contain nothing that needs escaping.
func (w *Worker) WriteMetrics(to io.Writer) {
	var connected, slots, stuck int
	tasks, running := map[string]taskStats{}, map[string]int{}
	if s := w.session.Load(); s != nil {
		slots = s.scheduler.slots
		s.mu.Lock()
		stuck = s.watchdog.stuck
		if s.connected && !s.link.doubted.Load() {
			connected = 1
		}
		for name, c := range s.stats {
			tasks[name] = *c
		}
		for _, a := range s.running {
			if a.lane == nil || a.hasSlot || a.function.Load() != nil { // a function lends its slot
				running[a.msg.Kind]++
			}
		}
		s.mu.Unlock()
	}
	names := slices.Sorted(maps.Keys(tasks))
	family := func(name, kind, help string) {
		_, _ = fmt.Fprintf(to, "# HELP fanfold_worker_%s %s\n# TYPE fanfold_worker_%[1]s %[3]s\n", name, help, kind)
	}
	family("connected", "gauge", "Whether the worker is connected to the leader.")
	_, _ = fmt.Fprintf(to, "fanfold_worker_connected %d\n", connected)
	family("slots", "gauge", "Maximum number of concurrent tasks.")
	_, _ = fmt.Fprintf(to, "fanfold_worker_slots %d\n", slots)
	family("stuck_handlers", "gauge", "Handlers that have ignored their timeout or cancellation and are still running.")
	_, _ = fmt.Fprintf(to, "fanfold_worker_stuck_handlers %d\n", stuck)
	family("running_attempts", "gauge", "Attempts in progress.")
	for _, name := range names {
		_, _ = fmt.Fprintf(to, "fanfold_worker_running_attempts{task=%q} %d\n", name, running[name])
	}
	family("attempts_total", "counter",
		"Finished attempts by outcome: succeeded, failed, discarded, snoozed, rate_limited, returned (released), lost (lease ended) "+
			"or suspended (a durable function waits).")
	for _, name := range names {
		for o, n := range tasks[name].ended {
			_, _ = fmt.Fprintf(to, "fanfold_worker_attempts_total{task=%q,outcome=%q} %d\n", name, outcomeNames[o], n)
		}
	}
	family("attempt_seconds", "histogram", "Duration of attempts.")
	for _, name := range names {
		c, n := tasks[name], uint64(0)
		for i, within := range c.within {
			n += within
			bound := "+Inf"
			if i < len(durationBuckets) {
				bound = strconv.FormatFloat(durationBuckets[i].Seconds(), 'g', -1, 64)
			}
			_, _ = fmt.Fprintf(to, "fanfold_worker_attempt_seconds_bucket{task=%q,le=%q} %d\n", name, bound, n)
		}
		_, _ = fmt.Fprintf(to, "fanfold_worker_attempt_seconds_sum{task=%q} %g\n", name, c.took.Seconds())
		_, _ = fmt.Fprintf(to, "fanfold_worker_attempt_seconds_count{task=%q} %d\n", name, n)
	}
}
