package schedules

import (
	"fmt"

	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// JobEnded stops counting a job as running. From VersionSettled it leaves that to JobSettled,
// because the job may need compensation first.
func (t Tx) JobEnded(j *kernel.Job) {
	if !t.Since(kernel.VersionSettled) {
		t.jobOver(j)
	}
}

// JobSettled stops counting an ended job as running once its compensation, if any, is over.
func (t Tx) JobSettled(j *kernel.Job) {
	id := j.Opts.GetScheduleId()
	if len(id) == 16 && t.Since(kernel.VersionSettled) && t.Get(keyRunning(ScheduleID(id), j.ID)) != nil {
		t.jobOver(j)
	}
}

// replaceRunning implements the overlap policy CANCEL_OLD. It cancels the running jobs and starts
// the run, or makes the run wait until those jobs have stopped and are compensated. It returns
// false if there are more jobs to cancel.
func (t Tx) replaceRunning(s *schedule, a *progress, at int64) bool {
	t.dropWaiting(a) // the newest run wins
	if !t.cancelRunning(s, a) {
		return false
	}
	if !t.busy(a) {
		t.submitRun(s, a, at, TickJob(s.namespace, s.name, at), TickFired)
		return true
	}
	t.wait(a, at)
	return true
}

// cancelRunning cancels a schedule's unfinished jobs, oldest first, except those of backfills. It
// reports false if it stopped early because of the entry's limits.
func (t Tx) cancelRunning(s *schedule, a *progress) bool {
	var page []record.JobID
	spared := map[record.JobID]bool{}
	add := func(k, v []byte) {
		_, id := parseRunning(k)
		page = append(page, id)
		spared[id] = len(v) > 0
	}
	prefix := keyRunning(a.id, record.JobID{})[:17]
	t.Head(prefix, cancelMax, add)
	for canceled := 0; ; {
		for _, id := range page {
			t.Spend(kernel.KeyCost)
			if spared[id] {
				continue
			}
			j := t.Job(id)
			if j == nil || j.State.Ended() {
				continue
			}
			if canceled == cancelMax || canceled > 0 && t.Spent() {
				return false
			}
			t.cancelForNext(s, j)
			canceled++
		}
		if len(page) < cancelMax {
			return true
		}
		low := append(keyRunning(a.id, page[cancelMax-1]), 0)
		page = nil
		clear(spared)
		t.Ascend(low, record.PrefixEnd(prefix), cancelMax, add)
	}
}

// markBackfill marks the job of a backfill, which CANCEL_OLD waits for instead of canceling it.
func (t Tx) markBackfill(a *progress, id record.JobID) {
	if key := keyRunning(a.id, id); t.Since(kernel.VersionQueueRules) && t.Get(key) != nil {
		t.Set(key, []byte{1})
	}
}

func (t Tx) cancelForNext(s *schedule, j *kernel.Job) {
	j.Reason = fmt.Sprintf("the next tick of schedule %s is due", s.name)
	t.CancelLive(j, "JOB_CANCELED")
	t.End(j, record.JobCanceled)
}
