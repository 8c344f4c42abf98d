package metrics

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// latencyBuckets reach from the sync of a fast SSD to the stall that stops a node, in seconds.
var latencyBuckets = []float64{.0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10}

// Latencies are the histograms of a node. Unlike the other metrics, they are recorded as things
// happen: once for each append, log entry or call, never for each task. Pass them to New.
type Latencies struct {
	sync, commit prometheus.Histogram
	requests     *prometheus.HistogramVec
}

// NewLatencies returns empty histograms.
func NewLatencies() *Latencies {
	options := func(name, help string) prometheus.HistogramOpts {
		return prometheus.HistogramOpts{Name: "fanfold_" + name, Help: help, Buckets: latencyBuckets}
	}
	return &Latencies{
		sync:   prometheus.NewHistogram(options("node_sync_seconds", "Time to append to this node's log and sync it.")),
		commit: prometheus.NewHistogram(options("node_commit_seconds", "Time from proposing a log entry until it is applied, on the leader.")),
		requests: prometheus.NewHistogramVec(
			options("node_request_seconds", "Time that the leader took for a call; polls include their wait."), []string{"call"}),
	}
}

// ObserveSync records an append to the log.
func (l *Latencies) ObserveSync(took time.Duration) { l.sync.Observe(took.Seconds()) }

// ObserveCommit records a log entry that this node proposed.
func (l *Latencies) ObserveCommit(took time.Duration) { l.commit.Observe(took.Seconds()) }

// ObserveRequest records a call that this node served as the leader.
func (l *Latencies) ObserveRequest(call string, took time.Duration) {
	l.requests.WithLabelValues(call).Observe(took.Seconds())
}

// Describe implements prometheus.Collector.
func (l *Latencies) Describe(to chan<- *prometheus.Desc) {
	l.sync.Describe(to)
	l.commit.Describe(to)
	l.requests.Describe(to)
}

// Collect implements prometheus.Collector.
func (l *Latencies) Collect(to chan<- prometheus.Metric) {
	l.sync.Collect(to)
	l.commit.Collect(to)
	l.requests.Collect(to)
}
