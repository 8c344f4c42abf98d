package manage

import (
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// findJob returns the job that a command names. It refuses the command if the cluster is below the
// version in gate or the job does not exist. subject is passed to txn.RequireVersion.
func findJob(t *txn.Tx, id []byte, gate uint32, subject string) (*job.Job, *refusal.Refusal) {
	j := t.Lookup(id)
	if r := txn.RequireVersion(t, gate, subject); r != nil {
		return nil, r
	}
	if j == nil {
		return nil, txn.UnknownJob(id).Refusal
	}
	return j, nil
}

// findStep returns the index of the step that a command names, or the command's rejection.
func findStep(j *job.Job, name string) (uint32, *refusal.Refusal) {
	id, ok := j.Plan.Graph.Lookup(name)
	if !ok {
		return 0, refusal.New(refusal.CodeNotFound, "job %s has no step %.100q: `fanfold job show` lists them", j.ID, name)
	}
	return uint32(id), nil
}

// groupIsNew reports whether a map or fold has not started any item yet. It is true for a plain
// step. Precondition: a map or fold has its group.
func groupIsNew(t *txn.Tx, j *job.Job, i uint32) bool {
	if j.Plan.Steps[i].Plain() {
		return true
	}
	g := t.Group(j, i)
	return g.Next == 0 && g.Ok+g.Dead == 0
}
