package uncertaineffect

import (
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// An operator would not notice an uncompensated task that is shown only on its job's page. So an
// index has the failed and canceled jobs that list a task, and the list of problems reads it. The
// index leaves out successful jobs, which may have meant to keep the effect, as a quorum write
// does. A descendant can withdraw its report later, so a reader must call List for each indexed
// job.

// KeyIndexIn returns the prefix of a namespace in the index.
func KeyIndexIn(namespace string) []byte {
	return append(append(record.NewKey(record.TagUncertain), namespace...), 0)
}

// KeyIndex returns the key of a job in the index. It has no value.
func KeyIndex(namespace string, id record.JobID) []byte {
	return append(KeyIndexIn(namespace), id[:]...)
}

// ParseIndex returns the job in a key of the index.
func ParseIndex(key []byte) record.JobID { return record.JobID(key[len(key)-len(record.JobID{}):]) }

// Index adds an ended job to the index, if it belongs there. A job whose compensation is running or
// stuck does not: its list is not final, and a stuck one is a problem of its own. Neither does a job
// whose effects an operator has chosen to keep.
func Index(t *txn.Tx, j *job.Job) {
	if !mayBeIndexed(t, j) || job.AwaitsCompensation(t, j.ID) || KeepsEffects(t, j) {
		return
	}
	t.Spend(txn.KeyCost)
	if len(ofEndedRun(t, j)) > 0 || countReports(t, j.ID, 1) > 0 {
		t.Set(KeyIndex(j.Namespace, j.ID), nil)
	}
}

// Unindex removes a job that is about to be retried or deleted.
func Unindex(t *txn.Tx, j *job.Job) {
	if !mayBeIndexed(t, j) {
		return
	}
	if key := KeyIndex(j.Namespace, j.ID); t.Get(key) != nil {
		t.Del(key)
	}
}

func mayBeIndexed(t *txn.Tx, j *job.Job) bool {
	return j.State != record.JobSuccess && j.Plan.Graph.Compensable() && t.Since(meta.VersionUnknownOutcomes)
}

// KeepsEffects is job.KeepsEffects for a transaction, which must not read the mark before its version.
func KeepsEffects(t *txn.Tx, j *job.Job) bool {
	return t.Since(meta.VersionKeepEffects) && job.KeepsEffects(t, j.ID)
}
