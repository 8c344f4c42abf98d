package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/fanfold/fanfold/fsm"
)

var internalErrors = describe("internal_errors_total", "Bugs that the state machine has isolated, by what it did about them.", "action")

// incidents exports a series for every action, even at zero, because increase() misses a series
// that starts at 1.
type incidents struct{ *catchUp }

func (incidents) Describe(to chan<- *prometheus.Desc) { to <- internalErrors }

func (n incidents) Collect(to chan<- prometheus.Metric) {
	if !n.caughtUp() {
		return
	}
	v := n.Machine().View()
	all, err := v.Incidents()
	_ = v.Close() // read-only, so the error does not matter
	if err != nil {
		return
	}
	for action, total := range all.Total {
		counter(to, internalErrors, total, fsm.Action(action).String())
	}
}
