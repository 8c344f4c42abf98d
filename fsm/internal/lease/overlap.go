package lease

import (
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// mayOverlap returns the value of txn.Grant.MayOverlap for a task of j.
func mayOverlap(t *txn.Tx, j *job.Job, step, queue, kind uint32) bool {
	if !t.Since(meta.VersionSilence) || t.Env.ForbidsOverlap(queue, kind) {
		return false
	}
	last := t.Op.LastJob
	exclusive := j.Exclusive(t, j.Plan.Graph, step, func(id record.JobID) (*job.Job, *dag.Graph) {
		if p := t.Job(id); p != nil {
			return p, p.Plan.Graph
		}
		return nil, nil
	})
	t.Op.LastJob = last
	return !exclusive
}
