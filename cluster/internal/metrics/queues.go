package metrics

import (
	"cmp"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/fanfold/fanfold/fsm"
)

// maxQueues is how many queues get all their series. Further queues get those that autoscalers and
// alerts need, and only while they have tasks.
const maxQueues = 1000

var (
	queueCount     = describe("queues", "Number of queues. Beyond the first 1,000, only queues that have tasks get series.")
	queueWaiting   = describe("queue_waiting_tasks", "Tasks that could run now and are waiting for a slot.", "namespace", "queue")
	queueHeld      = describe("queue_held_tasks", "Tasks that a pause or a limit holds back. Add the waiting tasks for the queue depth.", "namespace", "queue")
	queueRunning   = describe("queue_running_tasks", "Tasks leased to workers.", "namespace", "queue")
	queueSlots     = describe("queue_slots", "Total slots of the workers that serve the queue.", "namespace", "queue")
	queueOldest    = describe("queue_oldest_wait_seconds", "How long the oldest waiting task has waited, throttled or not.", "namespace", "queue")
	queueThrottled = describe("queue_throttled_wait_seconds", "How long the oldest task that a limit holds back has waited.", "namespace", "queue")
	queueBegun     = describe("queue_begun_tasks_total", "Attempts dispatched to workers since this node started.", "namespace", "queue")
	queueFull      = describe("queue_budget_used_ratio",
		"Fraction of the queue's quota in use; at 1, submissions are rejected. 0 without a quota.", "namespace", "queue")
	budgetFull  = describe("budget_used_ratio", "Fraction of the cluster's quota in use.")
	queuePaused = describe("queue_paused", "Whether the queue is paused.", "namespace", "queue")
)

// queues collects the queue metrics, which autoscalers use.
type queues struct{ *catchUp }

func (queues) Describe(to chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{
		queueCount, queueWaiting, queueRunning, queueSlots, queueOldest, queueHeld, queueThrottled, queueBegun,
		queuePaused, queueFull, budgetFull,
	} {
		to <- d
	}
}

func (n queues) Collect(to chan<- prometheus.Metric) {
	if !n.caughtUp() {
		return
	}
	all := n.Machine().Demand()
	gauge(to, queueCount, float64(len(all)))
	gauge(to, budgetFull, n.Machine().Full())
	if len(all) > maxQueues {
		slices.SortStableFunc(all, func(a, b fsm.QueueStats) int { return cmp.Compare(b.Waiting+b.Running, a.Waiting+a.Running) })
	}
	now := n.Status().ElapsedMS
	for i, q := range all {
		if i >= maxQueues && q.Waiting+q.Running == 0 {
			break
		}
		gauge(to, queueWaiting, float64(q.Runnable), q.Namespace, q.Name)
		gauge(to, queueHeld, float64(q.Waiting-q.Runnable), q.Namespace, q.Name)
		gauge(to, queueRunning, float64(q.Running), q.Namespace, q.Name)
		gauge(to, queueSlots, float64(q.Slots), q.Namespace, q.Name)
		wait := int64(0)
		if q.OldestMS != 0 {
			wait = max(0, now-q.OldestMS)
		}
		gauge(to, queueOldest, float64(wait)/1000, q.Namespace, q.Name)
		wait = 0
		if q.ThrottledMS != 0 {
			wait = max(0, now-q.ThrottledMS)
		}
		gauge(to, queueThrottled, float64(wait)/1000, q.Namespace, q.Name)
		gauge(to, queuePaused, boolValue(q.Paused), q.Namespace, q.Name)
		if i < maxQueues {
			counter(to, queueBegun, q.Begun, q.Namespace, q.Name)
		}
		if i < maxQueues || q.Full > 0 {
			gauge(to, queueFull, q.Full, q.Namespace, q.Name)
		}
	}
}
