package metrics

import (
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

var notUndone = describe("jobs_not_undone", "Failed jobs whose compensation also failed.")

// undoneEvery bounds what frequent scrapes cost: each count goes over the dead jobs.
const undoneEvery = 15 * time.Second

type undone struct {
	*current
	mu   sync.Mutex
	at   time.Time
	jobs uint64
}

func (*undone) Describe(to chan<- *prometheus.Desc) { to <- notUndone }

func (n *undone) Collect(to chan<- prometheus.Metric) {
	if !n.is() {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.at.IsZero() || time.Since(n.at) > undoneEvery {
		v := n.Machine().View()
		jobs, err := v.NotUndone()
		_ = v.Close() // of a snapshot: nothing is lost with it
		if err != nil {
			return
		}
		n.jobs, n.at = jobs, time.Now()
	}
	gauge(to, notUndone, float64(n.jobs))
}
