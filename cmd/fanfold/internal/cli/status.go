package cli

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/sdk/api/v1"
)

// QueueState lists the conditions that restrict a queue, or returns "open".
func QueueState(q *apiv1.Queue) string {
	var states []string
	if q.GetPaused() {
		states = append(states, "paused")
	}
	if q.GetThrottledWaitMs() > 0 {
		states = append(states, "throttled")
	}
	if q.GetDraining() {
		states = append(states, "draining")
	}
	if q.GetJobs().GetPurging() {
		states = append(states, "purging")
	}
	if len(states) == 0 {
		return "open"
	}
	return strings.Join(states, ", ")
}

// LongestWait formats how long the oldest task of a queue has waited.
func LongestWait(q *apiv1.Queue) string {
	if q.GetOldestWaitMs() == 0 {
		return "-"
	}
	text := output.Millis(q.GetOldestWaitMs())
	if q.GetThrottledWaitMs() == q.GetOldestWaitMs() {
		return text + " (throttled)"
	}
	return text
}

// WorkerState returns the state of a worker for a table.
func WorkerState(worker *apiv1.Worker) string {
	switch {
	case worker.GetAway():
		return "away"
	case worker.GetDraining():
		return "draining"
	case worker.GetStuck() > 0:
		return fmt.Sprintf("%d stuck", worker.GetStuck())
	}
	return "open"
}

// WorkerSlots formats a worker's used and total slots by queue. For a shared pool, it formats the
// pool and each queue's weight.
func WorkerSlots(worker *apiv1.Worker) string {
	if worker.GetSlots() > 0 {
		return sharedSlots(worker)
	}
	used := make(map[string]uint32)
	for _, queue := range worker.GetUsed() {
		used[queue.GetQueue()] = queue.GetSlots()
	}
	var all []string
	for _, queue := range worker.GetQueues() {
		all = append(all, fmt.Sprintf("%s %d/%d", queue.GetQueue(), used[queue.GetQueue()], queue.GetSlots()))
	}
	return strings.Join(all, ", ")
}

func sharedSlots(worker *apiv1.Worker) string {
	var used uint32
	for _, queue := range worker.GetUsed() {
		used += queue.GetSlots()
	}
	var weights []string
	for _, queue := range worker.GetQueues() {
		weights = append(weights, fmt.Sprintf("%s:%d", queue.GetQueue(), queue.GetSlots()))
	}
	how := "by weight"
	if worker.GetStrict() {
		how = "strict"
	}
	return fmt.Sprintf("shared %d/%d, %s %s", used, worker.GetSlots(), how, strings.Join(weights, " "))
}

// JoinOrAll formats a filter of names, in which an empty list means all.
func JoinOrAll(names []string) string { return cmp.Or(strings.Join(names, ","), "all") }
