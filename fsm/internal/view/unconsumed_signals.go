package view

import (
	"fmt"
	"strings"

	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/signals"
)

// maxShownSetAside is how many of the signals that a job has set aside are described.
const maxShownSetAside = 5

// setAsideWarnings describes the latest signals that a job's workers could not decode.
func (v View) setAsideWarnings(id record.JobID) (warnings []string) {
	all := signals.Of(v.View).SetAside(id)
	earlier := max(len(all)-maxShownSetAside, 0)
	for _, u := range all[earlier:] {
		next := "send it again with the right type, or deploy a worker that decodes it"
		if u.OutdatedBy != 0 {
			next = "the job has gone on without it, and will not get it"
		}
		warnings = append(warnings, fmt.Sprintf("a signal %s was set aside, because it does not decode (%q): %s",
			u.Name, u.Reason, next))
	}
	if earlier > 0 {
		warnings = append(warnings, fmt.Sprintf("%d earlier signals were set aside too", earlier))
	}
	return warnings
}

// unconsumedSignals adds what the job has been sent instead of the signal that it waits for.
func (x *explainer) unconsumedSignals() {
	for _, text := range x.v.setAsideWarnings(x.j.ID) {
		x.add(Reason{Why: WhyWaiting, Text: text})
	}
	if names := signals.Of(x.v.View).BufferedNames(x.j.ID); len(names) > 0 {
		x.add(Reason{Why: WhyWaiting, Text: "other signals are buffered: " + strings.Join(names, ", ")})
	}
}
