package worker

import (
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// functionPollMS is how often a function that may not be granted yet tries again.
const functionPollMS = 1000

// stuckPollMS replaces that while it waits for an operator, which can take weeks. Package journal wakes it.
const stuckPollMS = 10 * 60_000

func isStuck(u *job.Compensation) bool { return u != nil && u.State == job.CompensationStuck }

// waitForDiscarded returns how long a rewound function must wait for the compensation of its removed calls,
// or 0.
func waitForDiscarded(t *txn.Tx, ref record.TaskRef, h *job.Journal) (waitMS int64) {
	before := len(h.Discarded)
	for ; len(h.Discarded) > 0; h.Discarded = h.Discarded[1:] {
		t.Spend(2 * txn.KeyCost)
		id := h.Discarded[0]
		if child := t.Job(id); child != nil && (!child.State.Ended() || job.AwaitsCompensation(t, id)) {
			waitMS = functionPollMS
			if t.Since(meta.VersionAnswers) && isStuck(job.ReadCompensation(t, id)) {
				waitMS = stuckPollMS
			}
			break
		}
	}
	if len(h.Discarded) < before {
		t.Set(job.KeyJournal(ref), h.Encode())
	}
	return waitMS
}

// waitForNewWorker returns how long a function must wait instead of going to a session, or 0. If a step
// has caused its hold, the workers that were there at the time would only repeat that step's effect.
func waitForNewWorker(t *txn.Tx, ref record.TaskRef, h *job.Journal, s *dispatch.Session) (waitMS int64) {
	x := h.Hold
	if x == nil || x.MeantFor == 0 || x.IsNew(s.ID, s.OpenedMS) {
		return 0
	}
	if meant := t.Env.Session(x.MeantFor); meant != nil && !meant.Draining {
		return functionPollMS
	}
	x.MeantFor = 0 // so that retry-now offers it to any worker
	t.Set(job.KeyJournal(ref), h.Encode())
	return dag.MaxDurationMS
}
