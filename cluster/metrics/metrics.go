package metrics

import (
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/fanfold/fanfold/cluster/api"
	"github.com/fanfold/fanfold/fsm"
)

// Node is what is told of. Its methods are safe from any goroutine.
type Node interface {
	Machine() *fsm.Machine
	Status() api.Status
	Unready() string // why it should not be asked, though it knows a leader; "": it may
	DiskFree() (free uint64, known bool)
}

// New returns what answers GET /metrics.
func New(n Node) http.Handler {
	r := prometheus.NewRegistry()
	c := &current{Node: n}
	r.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}), node{n}, totals{c}, incidents{c}, queues{c}, &undone{current: c})
	// At most a few at once: who scrapes too often waits, and not the node.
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

func yes(b bool) float64 {
	if b {
		return 1
	}
	return 0
}
