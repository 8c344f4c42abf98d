package lease

import (
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// Expedite lifts the pauses that handlers have reported for the queued tasks of a job, and returns
// how many of those they held back. The waiting items of a map count as one. An operator's pause
// stays, or retrying many jobs would undo it by accident. The job's queued retries also stop
// waiting for a better worker.
func Expedite(t *txn.Tx, j *job.Job) uint32 {
	if j.State != record.JobRunning || !t.Since(meta.VersionPauses) {
		return 0
	}
	type pause struct {
		kind uint32
		part uint64
	}
	var held []pause
	note := func(ref record.TaskRef, part uint64) {
		if kind := j.Plan.Steps[ref.Step].KindOf(ref); t.Env.HasReportedPause(kind, part) {
			held = append(held, pause{kind, part})
		}
	}
	t.SpendSteps(j)
	eachQueued(t, j, func(i uint32, g *job.Group) {
		if g.Queued {
			note(record.TaskRef{Job: j.ID, Step: i, Shard: meta.GroupShard}, g.Part)
		}
	}, func(j *job.Job, ref record.TaskRef, tk *job.Task) {
		note(ref, tk.Part)
		if tk.AvoidsWorkers() {
			tk.Placement = job.Expedited
		}
		t.MarkTask(j, ref, tk)
	})
	for _, p := range held {
		t.Spend(txn.KeyCost)
		t.Env.LiftReportedPause(p.kind, p.part)
	}
	return uint32(len(held))
}

// maxWorkerWaitMS is how long after its failure a retry stops waiting for a better worker. That one
// may be busy for hours, while the free ones have only had bad inputs.
const maxWorkerWaitMS = 5 * 60_000

// waitedEnough reports whether a retry that has waited for a better worker now takes any.
func waitedEnough(t *txn.Tx, ref record.TaskRef, tk *job.Task) bool {
	if tk.Placement != job.AwaitsWorker || !t.Since(meta.VersionRetryWait) {
		return false
	}
	last, _ := job.ReadAttempt(t, ref, tk.Tries)
	return t.Now-last.Ended >= maxWorkerWaitMS
}
