package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/fanfold/fanfold/fsm"
)

var internalErrors = describe("internal_errors_total", "Bugs that the state machine has isolated, by what it did about them.", "action")

// incidents serves every action, also at zero: increase() does not see a series that begins at 1.
type incidents struct{ *current }

func (incidents) Describe(to chan<- *prometheus.Desc) { to <- internalErrors }

func (n incidents) Collect(to chan<- prometheus.Metric) {
	if !n.is() {
		return
	}
	v := n.Machine().View()
	all, err := v.Incidents()
	_ = v.Close() // of a snapshot: nothing is lost with it
	if err != nil {
		return
	}
	for action, total := range all.Total {
		counter(to, internalErrors, total, fsm.Action(action).String())
	}
}
