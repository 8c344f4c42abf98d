package view

import (
	"fmt"
	"time"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/signals"
)

// answerWarnings describes the waits of a job that took the answer of an older link with another
// question.
func (v View) answerWarnings(j *job.Job, g *dag.Graph) []string {
	if !g.Listens() {
		return nil
	}
	at := func(ms int64) string { return time.UnixMilli(ms).UTC().Format(time.RFC3339) }
	latest, earlier := signals.Of(v.View).StaleAnswers(j.ID)
	var warnings []string
	for _, a := range latest {
		warnings = append(warnings, fmt.Sprintf(
			"at %s, a wait for signal %s took the answer that %q gave at %s through an older link "+
				"with another question, which may have approved something else: durable.Ask prevents that",
			at(a.TakenMS), a.Signal, a.Person, at(a.AnsweredMS)))
	}
	if earlier > 0 {
		warnings = append(warnings, fmt.Sprintf("earlier waits took %d more of such answers", earlier))
	}
	return warnings
}
