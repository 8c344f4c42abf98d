// Package statusview (server internals) computes the summaries of API responses that the command
// line and the dashboard both show: display states, rates, previews, health checks, and which tasks
// lack a worker.
package statusview

import (
	"cmp"
	"slices"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// Scheduled is the displayed state of a job that waits for its start time. The API reports it as
// RUNNING.
const Scheduled = "SCHEDULED"

// MaxBehind is how many log entries a node may lag before a warning is shown.
const MaxBehind = 10_000

// JobState returns a job's state for display.
func JobState(j *apiv1.JobStatus) string {
	if j.GetStartsMs() != 0 {
		return Scheduled
	}
	return j.GetState()
}

// ReachedNodes returns how many nodes are reachable from the responding one, including itself.
func ReachedNodes(nodes []*apiv1.Node) (n int) {
	for _, node := range nodes {
		if node.GetReachable() {
			n++
		}
	}
	return n
}

// FullestQueues sorts queues in place by their pending and started tasks, the most first.
func FullestQueues(queues []*apiv1.Queue) []*apiv1.Queue {
	slices.SortStableFunc(queues, func(a, b *apiv1.Queue) int {
		return cmp.Compare(b.GetPending()+b.GetStarted(), a.GetPending()+a.GetStarted())
	})
	return queues
}

// Rates are events per second between two samples.
type Rates struct {
	Submitted float64 `json:"jobs_submitted"`
	Ended     float64 `json:"jobs_ended"`
	Tasks     float64 `json:"tasks_completed"`
	Failures  float64 `json:"attempts_failed"`
}

// Meter computes rates from samples of the cluster's counters. The zero value is ready to use.
type Meter struct {
	last *apiv1.Counters
	at   time.Time
}

// Began reports whether the meter has a sample, so that the next one gives rates.
func (m *Meter) Began() bool { return !m.at.IsZero() }

// Next records a sample, and returns the rates since the previous one. It returns nil for the first
// sample, and if now is nil, as it is for a caller who may not see the counters.
func (m *Meter) Next(now *apiv1.Counters) *Rates {
	if now == nil {
		return nil
	}
	began, last := m.Began(), m.last
	seconds := time.Since(m.at).Seconds()
	m.last, m.at = now, time.Now()
	if !began {
		return nil
	}
	rate := func(of func(*apiv1.Counters) uint64) float64 {
		return float64(of(now)-min(of(last), of(now))) / seconds // a lower count comes from another cluster
	}
	return &Rates{
		Submitted: rate((*apiv1.Counters).GetJobsSubmitted),
		Ended:     rate((*apiv1.Counters).GetJobsSucceeded) + rate((*apiv1.Counters).GetJobsFailed) + rate((*apiv1.Counters).GetJobsCanceled),
		Tasks:     rate((*apiv1.Counters).GetCompletions),
		Failures:  rate((*apiv1.Counters).GetFailures) + rate((*apiv1.Counters).GetCrashes),
	}
}

// FindEndpoint returns the listed endpoint of a name, or nil.
func FindEndpoint(known *apiv1.ListWebhooksResponse, name string) *apiv1.WebhookEndpointStatus {
	for _, e := range known.GetEndpoints() {
		if e.GetName() == name {
			return e
		}
	}
	return nil
}
