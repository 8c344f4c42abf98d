package metrics

import (
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

var notUndone = describe("jobs_not_undone", "Jobs whose compensation is stuck, or has left out an effect.")

// compensationScanInterval limits the cost of frequent scrapes, because each count scans the dead
// jobs.
const compensationScanInterval = 15 * time.Second

// failedCompensations collects the number of jobs whose compensation failed.
type failedCompensations struct {
	*catchUp
	mu   sync.Mutex
	at   time.Time
	jobs uint64
}

func (*failedCompensations) Describe(to chan<- *prometheus.Desc) { to <- notUndone }

func (n *failedCompensations) Collect(to chan<- prometheus.Metric) {
	if !n.caughtUp() {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.at.IsZero() || time.Since(n.at) > compensationScanInterval {
		v := n.Machine().View()
		jobs, err := v.NotUndone()
		_ = v.Close() // read-only, so the error does not matter
		if err != nil {
			return
		}
		n.jobs, n.at = jobs, time.Now()
	}
	gauge(to, notUndone, float64(n.jobs))
}
