package worker

import (
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/record"
)

// newWorkerPollMS is how often a function that is meant for a busy new worker tries again.
const newWorkerPollMS = 1000

// waitForNewWorker returns how long a function must wait instead of going to a session, or 0. If a step
// has caused its hold, the workers that were there at the time would only repeat that step's effect.
func waitForNewWorker(t *txn.Tx, ref record.TaskRef, h *job.Journal, s *dispatch.Session) (waitMS int64) {
	x := h.Hold
	if x == nil || x.MeantFor == 0 || x.IsNew(s.ID, s.OpenedMS) {
		return 0
	}
	if meant := t.M.Session(x.MeantFor); meant != nil && !meant.Draining {
		return newWorkerPollMS
	}
	x.MeantFor = 0 // so that retry-now offers it to any worker
	t.Set(job.KeyJournal(ref), h.Encode())
	return dag.MaxDurationMS
}
