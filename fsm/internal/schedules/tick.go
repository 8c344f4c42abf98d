package schedules

import (
	"fmt"
	"math"
	"slices"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/catalog"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/submit"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

const (
	// countMax limits how many runs in one gap are counted as missed. A schedule that fires every
	// second has 31 million after a year of downtime.
	countMax = 100
	// cancelMax limits how many jobs CANCEL_OLD cancels in one firing.
	cancelMax = 100
	// held is the due time that a schedule stores for a timer that the disk pause holds. Afterwards
	// the missed-run policy applies, as it does after an outage.
	held = math.MaxInt64
)

// arm sets the timer for a schedule's next run.
func arm(t *txn.Tx, s *schedule, a *progress) {
	disarm(t, a)
	if a.next != 0 && !a.paused {
		armAt(t, s, a, s.dueAt(a.next))
	}
}

func armAt(t *txn.Tx, s *schedule, a *progress, due int64) {
	a.due, a.dirty = due, true
	switch {
	case due == held:
		t.HoldTimer(record.TimerScheduledRun, a.id.ref())
	case s.everyMS > 0:
		t.SetTimer(due, record.TimerScheduledRun, a.id.ref())
	default:
		t.SetWallTimer(due, record.TimerScheduledRun, a.id.ref())
	}
}

// clock returns the current time on the schedule's own clock: elapsed time for an interval, and
// wall time for a cron expression.
func clock(t *txn.Tx, s *schedule) int64 {
	if s.everyMS > 0 {
		return t.Now
	}
	return t.Wall
}

func disarm(t *txn.Tx, a *progress) {
	switch a.due {
	case 0:
		return
	case held:
		t.ClearHeldTimer(record.TimerScheduledRun, a.id.ref())
	default:
		t.ClearWallTimer(a.due, record.TimerScheduledRun, a.id.ref())
	}
	a.due, a.dirty = 0, true
}

// FireTick handles a schedule's next run and accounts for any missed runs. One firing creates at
// most one job. To catch up, the timer fires again, so the work stays within the entry's limits and
// the oldest run of all schedules goes first.
func FireTick(t *txn.Tx, id ScheduleID) {
	a := loadProgress(t, id)
	s := loadSchedule(t, a.namespace, a.name)
	now := clock(t, s)
	switch {
	case a.due == held: // the wall clock may have been set back meanwhile, so it need not be due
		armAt(t, s, a, s.dueAt(a.next))
		return
	case a.due > now: // the timer dates from before version 2, which separated the two clocks
		armAt(t, s, a, a.due)
		return
	case t.DiskPaused():
		armAt(t, s, a, held)
		return
	}
	a.due, a.dirty = 0, true
	if catchUpWaits(t, s, a) {
		failBlockers(t, s, a) // the waiting run is due
		armAt(t, s, a, now+catchUpRecheckMS)
		return
	}
	next := a.next
	at := catchUp(t, s, a)
	if at > next && usesWallClock(t, s) {
		a.startPass(at)
	}
	late := s.lateLimit()
	switch {
	case a.inOtherPass(at): // already handled before the clock was set back
	case late > 0 && now-s.dueAt(at) > late:
		missedTicks(t, a, at, 1)
	case !overlaps(t, a), s.overlap == fsmpb.Overlap_OVERLAP_ALLOW:
		submitRun(t, s, a, at, TickJob(s.namespace, s.name, at), TickFired)
	case at <= a.catchUpUntil && a.waiting == 0 && t.Since(meta.VersionQueueRules):
		wait(t, a, at)
	case s.overlap == fsmpb.Overlap_OVERLAP_CANCEL_OLD && t.Since(meta.VersionSettled):
		if !replaceRunning(t, s, a, at) {
			armAt(t, s, a, now+1)
			return
		}
	case s.overlap == fsmpb.Overlap_OVERLAP_CANCEL_OLD:
		if !cancelOld(t, s, a) {
			armAt(t, s, a, now+1) // retry the same run, to cancel the remaining jobs
			return
		}
		submitRun(t, s, a, at, TickJob(s.namespace, s.name, at), TickFired)
	case s.overlap == fsmpb.Overlap_OVERLAP_QUEUE_ONE && a.waiting == 0:
		wait(t, a, at)
	case failBlockers(t, s, a):
		dropWaiting(t, a)
		startWhenIdle(t, s, a, at)
	default:
		skippedTick(t, a, at, skipReason(t, a))
	}
	a.last, a.lastHandled = at, at
	a.findNext(s)
	arm(t, s, a)
}

// catchUp returns the run to handle. That is the next run, unless later ones are due as well. In
// that case the missed-run policy chooses, and the runs before the chosen one are counted as
// missed.
func catchUp(t *txn.Tx, s *schedule, a *progress) int64 {
	if a.next <= a.catchUpUntil {
		return a.next
	}
	newest := s.newest(clock(t, s))
	if newest <= a.next {
		return a.next
	}
	oldest := newest
	if s.missed == fsmpb.Missed_MISSED_FIRE_ALL {
		for n := uint32(1); n < s.missedMax; n++ {
			t.TimerWork++
			b := s.before(oldest)
			if b < a.next {
				break
			}
			oldest = b
		}
		a.catchUpUntil = newest
	}
	n := uint64(0)
	for at := a.next; at != 0 && at < oldest && n < countMax; at = s.after(at) {
		t.TimerWork++
		n++
	}
	if n > 0 {
		missedTicks(t, a, s.before(oldest), n)
	}
	return oldest
}

// submitRun submits the job of a run, unless it already exists. A rejection is recorded in the
// schedule's history if the timer started the run, and is only returned if a user did.
func submitRun(t *txn.Tx, s *schedule, a *progress, at int64, id record.JobID, outcome Outcome) txn.Answer {
	answer := txn.Answer{Job: id, Existing: true}
	if j := t.Job(id); j != nil {
		answer.State = j.State
	} else {
		graph, options := s.graph, s.jobOptions(t, s.toWall(t.Clock(), at))
		if s.byName {
			o, _ := job.ParseOptions(s.options) // SetSchedule has checked them
			if current, defaults := catalog.Current(t, s.namespace, s.workflow, o.GetVersion()); current != nil {
				graph, options = current, slices.Concat(defaults, options) // the later fields win
			}
		}
		answer = submit.SubmitJob(t, &fsmpb.SubmitJob{
			Job: id[:], Namespace: s.namespace, Graph: graph, Input: &fsmpb.Value{Inline: s.input},
			RetainMs: s.retainMS, Options: options,
		}, txn.FromCaller) // quotas and drained queues apply to scheduled jobs too
	}
	k := tick{tick: at, at: t.Now, outcome: outcome, job: answer.Job}
	switch {
	case answer.Refusal != nil && outcome != TickFired:
		return answer
	case answer.Refusal != nil:
		k.outcome, k.reason = TickRefused, refusal.Truncate(string(answer.Refusal.Code)+": "+answer.Refusal.Message, 512)
		a.refused++
		t.Counters().TicksRefused++
	case answer.Existing:
		k.outcome = TickExisting
	case outcome == TickFired:
		t.TimerWork += len(t.Job(answer.Job).Steps)
		a.fired++
		t.Counters().TicksFired++
	}
	a.addRecent(k)
	return answer
}

func skippedTick(t *txn.Tx, a *progress, at int64, reason string) {
	a.addRecent(tick{tick: at, at: t.Now, outcome: TickSkipped, reason: reason})
	a.skipped++
	t.Counters().TicksSkipped++
}

func missedTicks(t *txn.Tx, a *progress, newest int64, n uint64) {
	k := tick{tick: newest, at: t.Now, outcome: TickMissed}
	if n > 1 {
		k.reason = fmt.Sprintf("and %d before it", n-1)
	}
	if n == countMax {
		k.reason = fmt.Sprintf("and at least %d before it", n-1)
	}
	a.addRecent(k)
	a.missed += n
	t.Counters().TicksMissed += n
}

// addRecent adds a run to the schedule's history of the last ten.
func (a *progress) addRecent(k tick) {
	a.recent = append([]tick{k}, a.recent[:min(len(a.recent), recentTicks-1)]...)
	a.dirty = true
}

// With the policy FIRE_ALL, all missed runs are due at once, so the overlap policy would drop all
// but one. Instead they become the schedule's waiting run one after another, and the run timer is
// suspended in the meantime.

// catchUpRecheckMS is the delay after which a suspended run timer fires, unless the end of a job
// resumes it earlier.
const catchUpRecheckMS = 60_000

// catchUpWaits reports whether the next run must wait until the waiting run has started.
func catchUpWaits(t *txn.Tx, s *schedule, a *progress) bool {
	if a.waiting == 0 || s.overlap == fsmpb.Overlap_OVERLAP_ALLOW || !t.Since(meta.VersionQueueRules) {
		return false
	}
	return a.waiting <= a.catchUpUntil || (s.missed == fsmpb.Missed_MISSED_FIRE_ALL && s.newest(clock(t, s)) > a.next)
}

// continueCatchUp resumes the run timer after the waiting run has started. The argument at is that
// run's scheduled time.
func continueCatchUp(t *txn.Tx, s *schedule, a *progress, at int64) {
	if a.next == 0 || !t.Since(meta.VersionQueueRules) {
		return
	}
	if at == a.catchUpUntil && s.newest(clock(t, s)) == a.next {
		a.catchUpUntil = a.next // one more run fell due during the catch-up; catchUp handles several
	}
	arm(t, s, a)
}
