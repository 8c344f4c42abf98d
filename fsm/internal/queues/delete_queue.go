package queues

import (
	"slices"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// DeleteQueue resets the settings of an unused queue, and removes it from the lists until it is
// used again. Its record stays, because finished jobs and later steps of others refer to its ID.
//
// Refusals: NOT_FOUND, CONFLICT (it is in use).
func DeleteQueue(t *txn.Tx, c *fsmpb.DeleteQueue) txn.Answer {
	if r := txn.RequireVersion(t, meta.VersionDeleteNames, "deleting a queue needs"); r != nil {
		return txn.Answer{Refusal: r}
	}
	q, r := knownQueue(t, c.Namespace, c.Queue)
	if r != nil {
		return txn.Answer{Refusal: r}
	}
	if use := useOf(q, t.AllLimits()); use != "" {
		return txn.Reject(refusal.CodeConflict, "queue %q still has %s", q.Name, use)
	}
	Reset(t, q)
	q.Deleted = true
	return txn.Answer{}
}

// useOf says what keeps a queue from being deleted, or returns "". Limits are not dropped with it,
// because a later step of an unfinished job may still rely on them.
func useOf(q *dispatch.Queue, limits []*dispatch.Limit) string {
	own := func(l *dispatch.Limit) bool {
		return l.Scope == fsmpb.LimitScope_LIMIT_SCOPE_QUEUE && l.Bounds(q, nil)
	}
	switch {
	case q.Live.Jobs+q.Pending+q.Started > 0:
		return "unfinished jobs: wait for them, or cancel them"
	case q.SlotCount() > 0:
		return "workers: stop them first"
	case slices.ContainsFunc(limits, own):
		return "limits: remove them with `fanfold limit delete`"
	}
	return ""
}
