// Package metrics exports Prometheus metrics for a node, its cluster and the
// queues.
//
// Apart from Latencies, values are read at scrape time, so metrics add no cost to a task.
// docs/metrics.md describes each metric, and a test checks that page against what is served.
package metrics
