package worker

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// MarkFinished records that the handler of an attempt has returned, and that its worker uploads the
// result. A timeout would now only repeat work that is done, so the attempt has none, until a
// function's next write. The engine fails it with TimeOutTask if the worker's uploads stall.
//
// Refusals: STALE (the attempt has ended), CANCELED, INVALID.
//
// If repeated: nothing changes. After the journal write that it announces, it is acknowledged as
// Duplicate, because the function's next step must keep its timeouts.
func MarkFinished(t *txn.Tx, c *fsmpb.MarkFinished) txn.Answer {
	ref, fence, s, l, refused := FindReported(t, c.Session, c.Fence, c.Task)
	switch {
	case refused != nil:
		return txn.Answer{Refusal: refused}
	case l == nil:
		return RejectStale(t, ref, fence)
	case l.Revoked:
		return RejectRevoked(t, ref, fence, l)
	}
	answer := txn.Answer{Job: ref.Job, State: t.Job(ref.Job).State}
	if c.Sequence > 0 {
		t.Spend(txn.KeyCost)
		h := job.ReadJournal(t, ref)
		answer.Duplicate = h.Fence == fence && c.Sequence <= h.Sequence
	}
	if !answer.Duplicate {
		lease.SuspendAttemptTimeout(t, s, fence, l)
	}
	return answer
}
