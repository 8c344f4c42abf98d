package manage

import (
	"bytes"

	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// The dead-letter queue does not show every stuck compensation: the compensation job may have been
// canceled or never created, and the saga may have succeeded. So an index (record.KeyStuck) maps
// sagas to their compensation jobs. An entry is written when a compensation gets stuck
// (txn.Tx.SetCompensation) or loses its saga. It lasts until the compensation has succeeded or both
// jobs are deleted, so readers must check the state of the jobs.

// IndexStuck updates the index for a compensation job that has ended, or for any job at the upgrade.
// j needs no plan.
func IndexStuck(t *txn.Tx, j *job.Job) {
	if !t.Since(meta.VersionKeepUnsettled) {
		return
	}
	t.Spend(txn.KeyCost)
	switch saga, compensates := record.JobIDOf(j.Opts.UndoOf); {
	case !compensates:
		if u := job.ReadCompensation(t, j.ID); u != nil && u.State == job.CompensationStuck {
			t.Set(record.KeyStuck(j.Namespace, j.ID), u.By[:])
		}
	case j.State == record.JobSuccess:
		unindex(t, j.Namespace, saga, j.ID)
	case j.State.Ended():
		t.Set(record.KeyStuck(j.Namespace, saga), bytes.Clone(j.ID[:]))
	}
}

// indexPurge updates the index for a job that is about to be deleted.
func indexPurge(t *txn.Tx, j *job.Job) {
	if !t.Since(meta.VersionKeepUnsettled) {
		return
	}
	if saga, compensates := record.JobIDOf(j.Opts.UndoOf); compensates {
		if u := job.ReadCompensation(t, saga); u == nil || u.By != j.ID || u.State != job.CompensationStuck {
			unindex(t, j.Namespace, saga, j.ID)
		}
		return
	}
	if !j.Plan.Graph.Compensable() || !job.AwaitsCompensation(t, j.ID) {
		return
	}
	t.Spend(txn.KeyCost)
	by := job.ReadCompensation(t, j.ID).By
	if CompensationJob(t, by, j.ID) != nil {
		t.Set(record.KeyStuck(j.Namespace, j.ID), by[:])
	} else {
		unindex(t, j.Namespace, j.ID, by)
	}
}

// unindex deletes the entry of a saga, unless it belongs to another compensation job than by.
func unindex(t *txn.Tx, namespace string, saga, by record.JobID) {
	if key := record.KeyStuck(namespace, saga); bytes.Equal(t.Get(key), by[:]) {
		t.Del(key)
	}
}
