package tasklog

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// NoEffectConfirmed logs an operator's word that a step has had no effect, so that a later reader
// can tell why the step ran under two keys. The line goes with the step at which the job has failed.
func NoEffectConfirmed(t *txn.Tx, j *job.Job, label, key string) {
	text := "fanfold: an operator has confirmed that step " + label
	if key == "" { // the cluster has asked about the function's code or input
		text += " is safe to repair"
	} else {
		text += " had no effect under the idempotency key " + key
	}
	t.Spend(3 * txn.KeyCost)
	line := &fsmpb.LogLine{TimeMs: t.Wall, Level: levelWarn, Text: text}
	addChunk(t, j, logChunk{ref: j.Ref(j.FailedAt.Step), attempt: 1, lines: []*fsmpb.LogLine{line}}, 0)
}
