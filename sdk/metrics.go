package sdk

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// Metrics returns a Prometheus handler for the worker's metrics: its connection state and slots,
// and for each task the running attempts, outcomes and durations. Serve it on its own path:
//
//	http.Handle("GET /metrics/worker", worker.Metrics())
//
// docs/metrics.md lists the metrics. They are collected from the start of Run and remain available
// after it returns.
func (w *Worker) Metrics() http.Handler {
	return http.HandlerFunc(func(to http.ResponseWriter, _ *http.Request) {
		to.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
		w.tell(to)
	})
}

// outcome is how an attempt ended, as people count it.
type outcome int

const (
	succeeded outcome = iota
	failed
	discarded
	snoozed
	rateLimited
	returned
	lost
	outcomes
)

var outcomeNames = [outcomes]string{"succeeded", "failed", "discarded", "snoozed", "rate_limited", "returned", "lost"}

func outcomeOf(r *apiv1.Report) outcome {
	f := r.GetFailure()
	switch {
	case r == nil:
		return lost
	case r.GetResult() != nil:
		return succeeded
	case f == nil:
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

// spans are the bounds of the histogram of durations.
var spans = [...]time.Duration{
	time.Millisecond, 5 * time.Millisecond, 25 * time.Millisecond, 100 * time.Millisecond, 500 * time.Millisecond,
	2500 * time.Millisecond, 10 * time.Second, time.Minute, 5 * time.Minute, 30 * time.Minute, 2 * time.Hour,
}

// tallies are what a worker counts of one task.
type tallies struct {
	ended  [outcomes]uint64
	within [len(spans) + 1]uint64 // the last one: longer than all spans
	took   time.Duration          // in all
}

// add counts the end of an attempt. took is 0 when the function has not come to an end.
func (c *tallies) add(o outcome, took time.Duration) {
	c.ended[o]++
	if took <= 0 {
		return
	}
	i := 0
	for i < len(spans) && took > spans[i] {
		i++
	}
	c.within[i]++
	c.took += took
}

// tell writes the text format of Prometheus. Names of tasks have no character that it escapes.
func (w *Worker) tell(to io.Writer) {
	var connected, slots, stuck int
	tasks, running := map[string]tallies{}, map[string]int{}
	if s := w.session.Load(); s != nil {
		slots = s.slots
		s.mu.Lock()
		if stuck = s.stuck; s.connected {
			connected = 1
		}
		for name, c := range s.tallies {
			tasks[name] = *c
		}
		for _, a := range s.running {
			if a.lane == nil || a.begun {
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
	family("attempts_total", "counter", "Finished attempts by outcome: succeeded, failed, discarded, snoozed, rate_limited, returned (released) or lost (lease ended).")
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
			if i < len(spans) {
				bound = strconv.FormatFloat(spans[i].Seconds(), 'g', -1, 64)
			}
			_, _ = fmt.Fprintf(to, "fanfold_worker_attempt_seconds_bucket{task=%q,le=%q} %d\n", name, bound, n)
		}
		_, _ = fmt.Fprintf(to, "fanfold_worker_attempt_seconds_sum{task=%q} %g\nfanfold_worker_attempt_seconds_count{task=%[1]q} %[3]d\n", name, c.took.Seconds(), n)
	}
}
