package txn

import (
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
)

// GetsV12Rules returns job.Step.V12Rules for a step whose run is about to start.
//
// The rules change idempotency keys, and workers that disagreed about a key would repeat its effect.
// So a step gets them only while no worker of an older SDK offers its task.
func (t *Tx) GetsV12Rules(j *job.Job, step uint32) bool {
	sp := &j.Plan.Steps[step]
	if !t.Since(meta.VersionStepRules) || sp.Step.Waits() {
		return false
	}
	kinds := t.Env.Names.Kinds
	return !kinds[sp.Kind].HasOlderWorkers() && (sp.Step.Merge == "" || !kinds[sp.MergeKind].HasOlderWorkers())
}
