package metrics

import (
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/fanfold/fanfold/cluster/internal/api"
	"github.com/fanfold/fanfold/fsm"
)

// Node is the source of the metrics. Its methods must be safe for concurrent use.
type Node interface {
	Machine() *fsm.Machine
	Status() api.Status
	Unready() string // why the node should not get requests even if it knows a leader; "" if ready
	DiskFree() (free uint64, known bool)
}

// New returns the handler for GET /metrics. It also serves the collectors in more.
func New(n Node, more ...prometheus.Collector) http.Handler {
	r := prometheus.NewRegistry()
	c := &catchUp{Node: n}
	r.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}),
		node{n}, totals{c}, incidents{c}, queues{c}, &failedCompensations{catchUp: c}, heldFunctions{c})
	r.MustRegister(more...)
	// Limit concurrent scrapes, so that they cannot overload the node.
	return promhttp.HandlerFor(r, promhttp.HandlerOpts{MaxRequestsInFlight: 4, Timeout: 10 * time.Second})
}

func describe(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc("fanfold_"+name, help, labels, nil)
}

func gauge(to chan<- prometheus.Metric, d *prometheus.Desc, v float64, labels ...string) {
	to <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
}

func counter(to chan<- prometheus.Metric, d *prometheus.Desc, v uint64, labels ...string) {
	to <- prometheus.MustNewConstMetric(d, prometheus.CounterValue, float64(v), labels...)
}

func boolValue(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
