package dashboard

import (
	"fmt"
	"slices"
	"time"

	"github.com/fanfold/fanfold/cluster/dashboard/internal/format"
	"github.com/fanfold/fanfold/cluster/glance"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// Thresholds of the overview's alerts, as listed in docs/reference/monitoring.md.
const (
	maxAlerts = 8
	// Shorter waits are normal: limits throttle briefly all day, and queues have bursts.
	throttledAlertMS = 5_000
	backlogAlertMS   = 60_000
	// A task is failing if it has at least this many failed attempts in ten minutes, and this
	// percentage.
	failingAttempts, failingPercent = 5, 10
	// An attempt is slow if it has run both this long and this many times its task's p99.
	slowAlertMS, slowFactor = 60_000, 5
)

// alert is a problem, with a link to the details.
type alert struct {
	Severe      bool
	Title, Text string
	Href        string
}

// alertsOf lists the problems of a namespace, the severe ones first.
func alertsOf(ns string, s *apiv1.ClusterStatusResponse, queues []*apiv1.Queue, workers []*apiv1.Worker,
	tasks []*apiv1.JobCounts, totals []*apiv1.HistoryTotal) []alert {
	var all []alert
	for _, n := range s.GetNodes() {
		if !n.GetReachable() {
			all = append(all, alert{true, "Node " + n.GetId() + " is unreachable", "", "cluster"})
		} else if n.GetBehind() > glance.BehindMax {
			all = append(all, alert{false, "Node " + n.GetId() + " is lagging", fmt.Sprintf("It is %d entries behind.", n.GetBehind()), "cluster"})
		}
	}
	unserved := false
	for _, q := range queues {
		unserved = unserved || q.GetPending() > 0 && q.GetSlots() == 0
		all = append(all, queueAlerts(ns, q)...)
	}
	for _, t := range tasks {
		n := t.GetStates()["PENDING"]
		// Skip this alert if a queue has no workers: that queue's alert explains the wait better.
		if n > 0 && !unserved && !slices.ContainsFunc(workers, func(w *apiv1.Worker) bool { return runs(w, t.GetName()) }) {
			all = append(all, alert{
				true, "No worker runs task " + t.GetName(), format.Plural(n, "job") + " waiting.",
				address("tasktype", "namespace", ns, "name", t.GetName()),
			})
		}
	}
	for _, t := range totals {
		all = append(all, failureAlerts(ns, t)...)
	}
	for _, w := range workers {
		all = append(all, workerAlerts(ns, w, totals)...)
	}
	mild := slices.DeleteFunc(slices.Clone(all), func(a alert) bool { return a.Severe })
	return append(slices.DeleteFunc(all, func(a alert) bool { return !a.Severe }), mild...)
}

func queueAlerts(ns string, q *apiv1.Queue) []alert {
	a := alert{Title: "Queue " + q.GetName(), Href: address("queue", "namespace", ns, "name", q.GetName())}
	a.Text = fmt.Sprintf("%s waiting, the oldest for %s.", format.Plural(q.GetPending(), "task"), format.Millis(q.GetOldestWaitMs()))
	switch {
	case q.GetPending() == 0:
		return nil
	case q.GetPaused():
		a.Title += " is paused"
	case q.GetSlots() == 0:
		a.Severe, a.Title = true, a.Title+" has no workers"
	case q.GetThrottledWaitMs() >= throttledAlertMS:
		a.Title += " is throttled"
	case q.GetOldestWaitMs() >= backlogAlertMS:
		a.Title += " is backed up"
	default:
		return nil
	}
	return []alert{a}
}

func failureAlerts(ns string, t *apiv1.HistoryTotal) []alert {
	failed, ended := t.GetTotal().GetFailed(), t.GetTotal().GetFailed()+t.GetTotal().GetSucceeded()
	if t.GetTask() == "" || failed < failingAttempts || failed*100 < ended*failingPercent {
		return nil
	}
	text := fmt.Sprintf("%d of %d attempts failed in the last 10 minutes.", failed, ended)
	if age := time.Since(time.UnixMilli(t.GetVersion().GetAtMs())); age < time.Hour {
		text += fmt.Sprintf(" Worker version %s arrived %s ago.", t.GetVersion().GetName(), format.Duration(age))
	}
	return []alert{{true, "Task " + t.GetTask() + " is failing", text, address("tasktype", "namespace", ns, "name", t.GetTask())}}
}

func workerAlerts(ns string, w *apiv1.Worker, totals []*apiv1.HistoryTotal) []alert {
	if n := uint64(w.GetStuck()); n > 0 {
		text := fmt.Sprintf("%s of %d held by handlers that ignore their timeout.", format.Plural(n, "slot"), slotsOf(w))
		return []alert{{true, "Worker " + w.GetName() + " is stuck", text, address("workers", "namespace", ns)}}
	}
	for _, r := range w.GetRunning() {
		took := time.Since(time.UnixMilli(r.GetSinceMs())).Milliseconds()
		if took < slowAlertMS {
			break // the remaining ones started later
		}
		if usual := totalOf(totals, "", r.GetTask()).GetTotal(); usual.GetSucceeded() > 0 && took > slowFactor*usual.GetRunP99Ms() {
			text := fmt.Sprintf("It has run for %s on %s; the p99 is %s.", format.Millis(took), w.GetName(), format.Millis(usual.GetRunP99Ms()))
			return []alert{{false, "An attempt of " + r.GetTask() + " is slow", text, address("job", "namespace", ns, "id", r.GetJob())}}
		}
	}
	return nil
}
