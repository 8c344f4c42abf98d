package schedules

import (
	"fmt"
	"slices"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/view"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// JobEnded records a run's result, and stops counting its job as running. From VersionSettled it
// leaves the latter to JobSettled, because the job may need compensation first.
func JobEnded(t *txn.Tx, j *job.Job) {
	recordResult(t, j)
	if !t.Since(meta.VersionSettled) {
		jobOver(t, j)
	}
}

// JobSettled stops counting an ended job as running once its family is idle.
func JobSettled(t *txn.Tx, j *job.Job) {
	id := j.Opts.GetScheduleId()
	if len(id) == 16 && t.Since(meta.VersionSettled) && t.Get(keyRunning(ScheduleID(id), j.ID)) != nil {
		jobOver(t, j)
	}
}

// replaceRunning implements the overlap policy CANCEL_OLD. It cancels the running jobs and starts
// the run, or makes the run wait until those jobs have stopped and are compensated. It returns
// false if there are more jobs to cancel.
func replaceRunning(t *txn.Tx, s *schedule, a *progress, at int64) bool {
	dropWaiting(t, a) // the newest run wins
	if !cancelRunning(t, s, a) {
		return false
	}
	startWhenIdle(t, s, a, at)
	return true
}

// startWhenIdle starts a run, or makes it wait until the schedule's jobs have settled and stopped.
func startWhenIdle(t *txn.Tx, s *schedule, a *progress, at int64) {
	if busy(t, a) {
		wait(t, a, at)
		return
	}
	submitRun(t, s, a, at, TickJob(s.namespace, s.name, at), TickFired)
}

// cancelRunning cancels a schedule's unfinished jobs, oldest first, except those of backfills. It
// reports false if it stopped early because of the entry's limits.
func cancelRunning(t *txn.Tx, s *schedule, a *progress) bool {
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
			t.Spend(txn.KeyCost)
			if spared[id] {
				continue
			}
			j := t.Job(id)
			// A compensation job belongs to a schedule only if it was retried after its saga was purged.
			isOver := j == nil || (j.State.Ended() && !j.HasRetriedMembers(t))
			if isOver || len(j.Opts.UndoOf) > 0 {
				continue
			}
			if canceled == cancelMax || (canceled > 0 && t.Spent()) {
				return false
			}
			if !j.State.Ended() { // an ended job stays in the index, so counting it could prevent progress
				canceled++
			}
			cancelForNext(t, s, j)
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
func markBackfill(t *txn.Tx, a *progress, id record.JobID) {
	if key := keyRunning(a.id, id); t.Since(meta.VersionQueueRules) && t.Get(key) != nil {
		t.Set(key, []byte{1})
	}
}

func cancelForNext(t *txn.Tx, s *schedule, j *job.Job) {
	reason := fmt.Sprintf("the next tick of schedule %s is due", s.name)
	if !j.State.Ended() || !t.Since(meta.VersionFamilyRetry) {
		j.Reason = reason
		workflow.CancelUnfinished(t, j, "JOB_CANCELED")
		workflow.End(t, j, record.JobCanceled)
	}
	manage.CancelRetriedChildren(t, j, reason)
}

func overlaps(t *txn.Tx, a *progress) bool { return busy(t, a) || a.waiting != 0 }

// cancelOld implements CANCEL_OLD before VersionSettled. It cancels the running jobs of a schedule,
// oldest first, and reports whether none is left.
func cancelOld(t *txn.Tx, s *schedule, a *progress) bool {
	prefix := keyRunning(a.id, record.JobID{})[:17]
	var old []record.JobID
	t.Head(prefix, cancelMax, func(k, _ []byte) {
		_, id := parseRunning(k)
		old = append(old, id)
	})
	for n, id := range old {
		if n > 0 && t.Spent() {
			break
		}
		cancelForNext(t, s, t.Job(id))
	}
	return a.running == 0
}

// FireRelease starts the waiting run. If another job of the schedule has started in the meantime,
// for example by a trigger, the run waits for that one too.
func FireRelease(t *txn.Tx, id ScheduleID) {
	a := loadProgress(t, id)
	a.release, a.dirty = 0, true
	if a.running > 0 {
		return
	}
	if t.DiskPaused() {
		a.release = held
		t.HoldTimer(record.TimerWaitingRun, a.id.ref())
		return
	}
	if busy(t, a) {
		a.release = t.Now + stopRecheckMS
		t.SetTimer(a.release, record.TimerWaitingRun, a.id.ref())
		return
	}
	at := a.waiting
	a.waiting = 0
	s := loadSchedule(t, a.namespace, a.name)
	submitRun(t, s, a, at, TickJob(s.namespace, s.name, at), TickFired)
	continueCatchUp(t, s, a, at)
}

// JobRuns counts a job of a schedule as running, when it is created, or when it or a member of its
// family is retried.
func JobRuns(t *txn.Tx, j *job.Job) {
	id := j.Opts.GetScheduleId()
	if len(id) != 16 || j.HasRetriedMembers(t) { // in the second case it is counted already
		return
	}
	t.Set(keyRunning(ScheduleID(id), j.ID), nil)
	if a := loadProgress(t, ScheduleID(id)); a != nil {
		a.running++
		a.dirty = true
	}
}

// jobOver stops counting a job as running. A run that waited for it is started by a timer, because
// the caller is in the middle of ending a job.
func jobOver(t *txn.Tx, j *job.Job) {
	id := j.Opts.GetScheduleId()
	if len(id) != 16 {
		return
	}
	t.Del(keyRunning(ScheduleID(id), j.ID))
	a := loadProgress(t, ScheduleID(id))
	if a == nil {
		return
	}
	a.running--
	a.dirty = true
	noteStopping(t, a, j)
	releaseWaiting(t, a)
}

// releaseWaiting sets the timer that starts the waiting run, if no job is running.
func releaseWaiting(t *txn.Tx, a *progress) {
	if a.running == 0 && a.waiting != 0 && a.release == 0 {
		a.release = t.Now
		t.SetTimer(a.release, record.TimerWaitingRun, a.id.ref())
	}
}

// dropWaiting skips the waiting run, if there is one.
func dropWaiting(t *txn.Tx, a *progress) {
	if a.waiting == 0 {
		return
	}
	skippedTick(t, a, a.waiting, "")
	a.waiting = 0
	clearRelease(t, a)
}

// clearRelease removes the timer that starts the waiting run, if there is one.
func clearRelease(t *txn.Tx, a *progress) {
	if a.release == held {
		t.ClearHeldTimer(record.TimerWaitingRun, a.id.ref())
	} else if a.release != 0 {
		t.ClearTimer(a.release, record.TimerWaitingRun, a.id.ref())
	}
	a.release = 0
}

// A job that was canceled or timed out keeps running until its workers release their leases, and
// the overlap policy treats it as running until then. A waiting run has to poll for that, because a
// lease does not refer to its schedule.

// stopRecheckMS is the interval of that polling.
const stopRecheckMS = 50

// noteStopping records a job that has ended and needs no more compensation, but that a worker is
// still running.
func noteStopping(t *txn.Tx, a *progress, j *job.Job) {
	if j.State == record.JobSuccess || !t.Since(meta.VersionQueueRules) {
		return
	}
	a.stopping = append(a.stopping, manage.StoppingJobs(t, j.ID)...)
	a.stopping = a.stopping[max(0, len(a.stopping)-cancelMax):]
}

// busy reports whether a job of the schedule is unfinished, being compensated or still stopping.
func busy(t *txn.Tx, a *progress) bool {
	for len(a.stopping) > 0 && !workflow.HasRevokedAttempts(t, a.stopping[0]) {
		a.stopping, a.dirty = slices.Delete(a.stopping, 0, 1), true
	}
	return a.running > 0 || len(a.stopping) > 0
}

// wait records the run that is scheduled for the given time as the schedule's waiting run.
func wait(t *txn.Tx, a *progress, at int64) {
	a.waiting = at
	a.addRecent(tick{tick: at, at: t.Now, outcome: TickWaiting})
	releaseWaiting(t, a) // if the jobs have ended and are only stopping, nothing else would wake it
}

// HoldingJob is the oldest job that blocks a schedule's runs under its overlap policy: it is
// unfinished, or being compensated. It is shown to users because the cause is easy to miss: a job
// that keeps failing is unfinished too, and its next attempt may be days away.
type HoldingJob struct {
	Job     record.JobID
	SinceMS int64            // when the job was created
	State   record.TaskState // state of the task that best explains the delay
	Text    string           // a sentence that says what the job waits for
	UntilMS int64            // when that wait ends, in Unix ms; 0 if unknown
}

// runningJob returns the oldest job that a schedule counts as running, or the zero ID.
func runningJob(t *txn.Tx, id ScheduleID) (oldest record.JobID) {
	prefix := keyRunning(id, record.JobID{})[:17]
	t.Head(prefix, 1, func(k, _ []byte) { _, oldest = parseRunning(k) })
	return oldest
}

// skipReason describes the job that caused a run to be skipped.
func skipReason(t *txn.Tx, a *progress) string {
	if a.running == 0 && len(a.stopping) > 0 {
		return "a worker was still running job " + a.stopping[0].String()
	}
	if !t.Since(meta.VersionScheduleBlocker) || a.running == 0 {
		return ""
	}
	id := runningJob(t, a.id)
	if t.Since(meta.VersionSettled) && t.Job(id).State.Ended() {
		if t.Job(id).HasRetriedMembers(t) {
			return "a retried child or compensation of job " + id.String() + " was unfinished"
		}
		return "job " + id.String() + " was being compensated"
	}
	return "job " + id.String() + " had not ended"
}

// blockingJob returns the job that would block the schedule's next run, or nil.
func (v View) blockingJob(s *schedule, a *progress) *HoldingJob {
	if a.running == 0 || s.overlap == fsmpb.Overlap_OVERLAP_ALLOW || s.overlap == fsmpb.Overlap_OVERLAP_CANCEL_OLD {
		return nil
	}
	h := new(HoldingJob)
	prefix := keyRunning(a.id, record.JobID{})[:17]
	v.Disk.Scan(prefix, record.PrefixEnd(prefix), func(k, _ []byte) bool {
		_, h.Job = parseRunning(k)
		return false
	})
	j := job.ReadJob(v.Disk, h.Job)
	if j == nil {
		return nil
	}
	h.SinceMS = v.State.Shown(j.CreatedMS)
	if j.State.Ended() && job.ReadFamily(v.Disk, j.ID).Retried > 0 {
		h.State, h.Text = record.TaskWaiting, "it has ended, and a child job or compensation job that was retried is unfinished"
	} else if j.State.Ended() {
		h.State, h.Text = record.TaskWaiting, "it has ended and is being compensated"
	} else if e, err := view.Of(v.View).Explain(h.Job, "", nil); err == nil {
		h.State = e.State
		h.Text = e.Reasons[0].Text
		h.UntilMS = e.Reasons[0].UntilMS
	}
	return h
}
