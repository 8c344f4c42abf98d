package manage

import (
	"bytes"

	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// Only its parent shows that a failed child must not run again, because it was replaced or its
// failure was handled. But by default the child stays in the dead-letter queue for six days longer
// than a parent that has succeeded, and a redrive would then repeat work that is done. So a parent
// indexes its unsuccessful children, and marks those that may not be retried when it is deleted.

// keyFailedChildren returns the prefix of that index, which continue-as-new does not delete.
func keyFailedChildren(parent record.JobID) []byte {
	return append(record.KeyData(parent, record.PartRun), 'f')
}

func keyFailedChild(c *job.Job) []byte {
	return append(keyFailedChildren(record.JobID(c.Opts.Parent)), c.ID[:]...)
}

// keyAbandoned returns the key of the mark.
func keyAbandoned(child record.JobID) []byte {
	return append(record.KeyData(child, record.PartRun), 'x')
}

func isFailedChild(t *txn.Tx, j *job.Job) bool {
	return j.State != record.JobSuccess && len(j.Opts.Parent) > 0 && t.Since(meta.VersionKeepUnsettled)
}

// IndexFailedChild is called when a job has ended.
func IndexFailedChild(t *txn.Tx, j *job.Job) {
	if isFailedChild(t, j) && workflow.AttachedParent(t, j) != nil {
		t.Set(keyFailedChild(j), nil)
	}
}

// FailedChildren returns up to limit attached children of a job that have failed or were canceled.
func FailedChildren(r keyLister, parent record.JobID, limit int) (ids []record.JobID) {
	prefix := keyFailedChildren(parent)
	r.Ascend(prefix, record.PrefixEnd(prefix), limit, func(key, _ []byte) {
		ids = append(ids, record.JobID(key[len(prefix):]))
	})
	return ids
}

// forgetFailedChild is called before an ended job is retried or deleted.
func forgetFailedChild(t *txn.Tx, j *job.Job) {
	if isFailedChild(t, j) {
		t.Del(keyFailedChild(j))
		t.Del(keyAbandoned(j.ID))
	}
}

// markAbandonedChildren is called before a job is deleted. Once the entry's budget is spent, it
// marks the remaining children without loading them.
func markAbandonedChildren(t *txn.Tx, p *job.Job) {
	g := p.Plan.Graph
	mayHaveChildren := g.Parental() || len(g.FunctionSteps()) > 0
	if !mayHaveChildren || !t.Since(meta.VersionKeepUnsettled) {
		return
	}
	done := p.State == record.JobSuccess || (t.Since(meta.VersionForks) && ReplacedAbove(t, p) != nil)
	prefix := keyFailedChildren(p.ID)
	t.Scan(prefix, func(key, _ []byte) bool {
		t.Spend(txn.KeyCost)
		id := record.JobID(bytes.TrimPrefix(key, prefix))
		if done || t.Spent() || !mayRunAlone(t, id) {
			t.Set(keyAbandoned(id), []byte{1})
		}
		return true
	})
}

func mayRunAlone(t *txn.Tx, id record.JobID) bool {
	c := t.Job(id)
	if c == nil { // a quarantine has removed it
		return true
	}
	t.SpendJob(c)
	return MayRetryChild(t, c) == nil
}

// refuseAbandoned rejects the retry of j if its highest remaining ancestor, or j itself, is marked.
func refuseAbandoned(a Ancestry, j, highest *job.Job) *refusal.Refusal {
	if len(highest.Opts.Parent) == 0 || !a.Since(meta.VersionKeepUnsettled) || a.Get(keyAbandoned(highest.ID)) == nil {
		return nil
	}
	return refusal.New(refusal.CodeConflict,
		"job %s was part of job %s, which had no more use for it and has been deleted: discard it",
		j.ID, record.JobID(highest.Opts.Parent))
}
