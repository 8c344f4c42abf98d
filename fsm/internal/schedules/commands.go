package schedules

import (
	"bytes"
	"crypto/sha256"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/revision"
	"github.com/fanfold/fanfold/fsm/internal/submit"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// SetSchedule creates a schedule, or updates the one with the same name and returns Existing. It
// implements Client.SetSchedule. The first run is the first one after now; BackfillSchedule starts
// earlier ones.
//
// Changing the times restarts the sequence of runs from now, after firing a run that only its
// jitter has delayed. Any other change takes effect with the next run. Running jobs continue.
// Repeating the command changes only the update time.
//
// Refusals: INVALID, TOO_LARGE (graph, input or number of schedules), TYPE_MISMATCH, CONFLICT.
func SetSchedule(t *txn.Tx, c *fsmpb.SetSchedule) txn.Answer {
	s, r := newSchedule(c)
	if r == nil {
		r = checkScheduledJob(t, s, c)
	}
	if r != nil {
		return txn.Answer{Refusal: r}
	}
	s.createdMS, s.updatedMS = t.Now, t.Now
	s.byName = c.ByName && t.Since(meta.VersionCatalog)
	old := loadSchedule(t, s.namespace, s.name)
	if revision.IsSet(c) && t.Since(meta.VersionConditions) {
		current := old.revision()
		if r := revision.Check(c, "a schedule", current, s.revision() == current); r != nil {
			return txn.Answer{Refusal: r}
		}
	}
	if n := t.Counters().SchedulesCreated - t.Counters().SchedulesDeleted; old == nil && n >= SchedulesMax {
		return txn.Reject(refusal.CodeTooLarge, "the cluster has %d schedules, the limit is %d: delete unused ones", n, SchedulesMax)
	}
	chooseRules(t, s, old, c.ZoneRelease)
	if old != nil {
		keepStart(t, s, old)
		if !s.sameTimes(old) {
			fireJittered(t, old, loadProgress(t, old.id))
		}
	}
	if s.everyMS > 0 && s.startMS+s.endMS != 0 {
		s.aheadMS = t.Clock().AheadMS
		if old != nil && s.sameTimes(old) {
			s.aheadMS = old.aheadMS
		}
	}
	if old != nil {
		s.id, s.createdMS = old.id, old.createdMS
	} else {
		cause := record.BigEndian.AppendUint64([]byte(s.namespace+"\x00"+s.name+"\x00"), t.Index)
		// one entry may create the same name twice
		sum := sha256.Sum256(record.BigEndian.AppendUint64(cause, t.Counters().SchedulesCreated))
		s.id = ScheduleID(sum[:16])
	}
	record.Must(s.derive()) // newSchedule has already run it
	warnCronProblem(t.Env.Logger(), s.namespace, s.name, s.cron)
	t.Set(keySchedule(s.namespace, s.name), s.encode())
	cache(t, s)
	if old == nil {
		t.Set(keyProgress(s.id), nil) // a placeholder until Flush, because FireSetBack scans these keys
		a := track(t, &progress{id: s.id, namespace: s.namespace, name: s.name, paused: c.Paused, dirty: true})
		t.Counters().SchedulesCreated++
		restart(t, s, a)
		return txn.Answer{}
	}
	a := loadProgress(t, s.id)
	if s.overlap != fsmpb.Overlap_OVERLAP_QUEUE_ONE && s.overlap != old.overlap && a.waiting != 0 {
		dropWaiting(t, a) // the new policy has no waiting run
	}
	if !s.sameTimes(old) {
		restart(t, s, a)
	}
	return txn.Answer{Existing: true}
}

// restart starts a schedule's sequence of runs from the current time.
func restart(t *txn.Tx, s *schedule, a *progress) {
	if usesWallClock(t, s) {
		a.startPass(t.Wall)
	}
	a.last = clock(t, s)
	a.catchUpUntil = 0
	a.next = 0
	a.dirty = true
	if !a.paused {
		a.findNext(s)
	}
	arm(t, s, a)
}

func (s *schedule) sameTimes(o *schedule) bool {
	return s.cron == o.cron && s.everyMS == o.everyMS && bytes.Equal(s.zoneData, o.zoneData) &&
		s.startMS == o.startMS && s.endMS == o.endMS && s.jitterMS == o.jitterMS
}

// newSchedule builds a definition from a command, and makes the checks that need no state.
func newSchedule(c *fsmpb.SetSchedule) (*schedule, *refusal.Refusal) {
	s := &schedule{
		namespace: c.Namespace, name: c.Name, cron: c.Cron, everyMS: c.EveryMs, zone: c.Zone, zoneData: c.ZoneData,
		graph: c.Graph, input: c.Input.GetInline(), retainMS: c.RetainMs, options: c.Options,
		missed: c.Missed, missedMax: c.MissedMax, overlap: c.Overlap,
		startMS: c.StartMs, endMS: c.EndMs, jitterMS: c.JitterMs, lateMS: c.LateMs,
	}
	if s.missedMax == 0 {
		s.missedMax = missedDefault
	}
	for _, check := range []struct {
		ok      bool
		message string
	}{
		{refusal.ValidName(c.Namespace), "the namespace is 1 to 255 bytes without control characters"},
		{refusal.ValidName(c.Name), "the schedule's name is 1 to 255 bytes without control characters"},
		{(c.Cron == "") != (c.EveryMs == 0), "a schedule has either cron or every: give one of them"},
		{c.EveryMs == 0 || (c.EveryMs >= everyMinMS && c.EveryMs <= dag.MaxDurationMS), "every is at least one second"},
		{len(c.Cron) <= 1024 && len(c.Zone) <= 255 && len(c.ZoneData) <= zoneDataMax, "the cron expression, or the zone, is too long"},
		{c.Zone == "" || c.EveryMs == 0, "an interval goes by real time: leave the zone out"},
		{c.Missed >= 0 && c.Missed <= fsmpb.Missed_MISSED_SKIP, "the policy for missed ticks is not known"},
		{c.MissedMax <= missedLimit, "at most 1,000 missed ticks are caught up with"},
		{c.Overlap >= 0 && c.Overlap <= fsmpb.Overlap_OVERLAP_CANCEL_OLD, "the policy for overlaps is not known"},
		{c.StartMs >= 0 && c.StartMs <= timeMaxMS && c.EndMs >= 0 && c.EndMs <= timeMaxMS, "start and end are unix milliseconds up to the year 9999"},
		{c.EndMs == 0 || c.EndMs > c.StartMs, "the end is not after the start"},
		{c.JitterMs >= 0 && c.JitterMs <= jitterMaxMS, "the jitter is up to 7 days"},
		{c.LateMs >= 0 && c.LateMs <= dag.MaxDurationMS, "the lateness is not negative, and at most 100 years"},
		{c.RetainMs >= 0, "the retention is not negative"},
	} {
		if !check.ok {
			return nil, refusal.New(refusal.CodeInvalid, "%s", check.message)
		}
	}
	if err := s.derive(); err != nil {
		return nil, refusal.New(refusal.CodeInvalid, "%v", err)
	}
	return s, nil
}

// checkScheduledJob rejects a schedule whose jobs would all be rejected.
func checkScheduledJob(t *txn.Tx, s *schedule, c *fsmpb.SetSchedule) *refusal.Refusal {
	switch {
	case c.Input.GetBlob() != nil || len(s.input) > job.MaxInline:
		return refusal.New(refusal.CodeTooLarge,
			"a schedule's input is limited to %d bytes, because every run copies it: have a step load the rest",
			job.MaxInline)
	case len(s.input) == 0:
		return refusal.New(refusal.CodeInvalid, "the input is empty: send a JSON document, or null")
	case len(s.graph) > scheduleGraphMax:
		return refusal.New(refusal.CodeTooLarge,
			"a schedule's graph is limited to %d bytes, and this one has %d", scheduleGraphMax, len(s.graph))
	}
	if o, err := job.ParseOptions(s.options); err != nil || o.Schedule != "" || o.TickMs != 0 || len(o.ScheduleId) > 0 {
		return refusal.New(refusal.CodeInvalid, "the options cannot be read (%v), or name a schedule", err)
	}
	sum := sha256.Sum256(s.graph)
	graph, err := t.Graph(record.GraphHash(sum[:16]), s.graph)
	if err != nil {
		return refusal.New(refusal.CodeInvalid, "the graph cannot be used: %v", err)
	}
	s.workflow = graph.Name
	if r := submit.CheckTaskTypes(t, graph, s.namespace); r != nil {
		return r
	}
	return t.Env.CheckNames(s.namespace, job.QueuesOf(graph), job.KindsOf(graph))
}

// nowToleranceMS is how far a start time may be from the present and still be taken to mean "now".
// It allows for the caller's clock skew.
const nowToleranceMS = 60_000

// keepStart preserves the phase of an interval schedule that is set again with a start time of
// "now". Applications do that on every startup. Without this, an application that restarts more
// often than the interval would never get a run.
func keepStart(t *txn.Tx, s, old *schedule) {
	near := s.startMS > t.Wall-nowToleranceMS && s.startMS < t.Wall+nowToleranceMS
	sameTimes := s.everyMS == old.everyMS && s.cron == old.cron
	movesPhase := near && old.startMS <= t.Wall && sameTimes
	if t.Since(meta.VersionScheduleEdits) && movesPhase {
		s.startMS = old.startMS
	}
}

// fireJittered fires a run whose time has come but that is still delayed by jitter, before the
// schedule's times are changed.
func fireJittered(t *txn.Tx, old *schedule, a *progress) {
	if !t.Since(meta.VersionScheduleEdits) || a.paused || a.next == 0 {
		return
	}
	inJitter := a.next <= clock(t, old) && a.due > clock(t, old)
	if inJitter && a.due != held {
		disarm(t, a)
		FireTick(t, a.id)
	}
}

// PauseSchedule pauses or resumes a schedule, for Client.PauseSchedule and Client.ResumeSchedule.
// Runs that fall within the pause do not count as missed, and a run that is waiting for a running
// job is skipped. Pausing again replaces the note, and resuming a schedule that is not paused
// changes nothing.
//
// Refusals: NOT_FOUND.
func PauseSchedule(t *txn.Tx, c *fsmpb.PauseSchedule) txn.Answer {
	s := loadSchedule(t, c.Namespace, c.Name)
	if s == nil {
		return unknownSchedule(c.Namespace, c.Name)
	}
	a := loadProgress(t, s.id)
	switch {
	case !c.Resume:
		a.paused = true
		a.note = refusal.Truncate(c.Note, noteMax)
		a.next = 0
		a.catchUpUntil = 0
		a.dirty = true
		disarm(t, a)
		dropWaiting(t, a)
	case a.paused:
		a.paused, a.note = false, ""
		restart(t, s, a)
	}
	return txn.Answer{}
}

// DeleteSchedule deletes a schedule, for Client.DeleteSchedule. Its running jobs continue.
//
// Refusals: NOT_FOUND.
func DeleteSchedule(t *txn.Tx, c *fsmpb.DeleteSchedule) txn.Answer {
	s := loadSchedule(t, c.Namespace, c.Name)
	if s == nil {
		return unknownSchedule(c.Namespace, c.Name)
	}
	a := loadProgress(t, s.id)
	disarm(t, a)
	clearRelease(t, a)
	a.deleted = true
	t.Del(keyProgress(s.id))
	t.Del(keySchedule(s.namespace, s.name))
	memoryOf(t.Env).decoded.Delete([2]string{s.namespace, s.name})
	t.Counters().SchedulesDeleted++
	return txn.Answer{}
}

func unknownSchedule(namespace, name string) txn.Answer {
	return txn.Reject(refusal.CodeNotFound,
		"there is no schedule %q in namespace %q: `fanfold schedule list` lists them",
		refusal.Truncate(name, 255), refusal.Truncate(namespace, 255))
}

// RemoveSome deletes at most the given number of a namespace's schedules, and returns how many it
// deleted.
func RemoveSome(t *txn.Tx, namespace string, limit int) (removed int) {
	var names []string
	low := keySchedule(namespace, "")
	t.Ascend(low, record.PrefixEnd(low), limit, func(k, _ []byte) { names = append(names, string(k[len(low):])) })
	for _, name := range names {
		t.Spend(4 * txn.KeyCost)
		DeleteSchedule(t, &fsmpb.DeleteSchedule{Namespace: namespace, Name: name})
	}
	return len(names)
}

// TriggerSchedule starts a job of a schedule immediately, for Client.TriggerSchedule. It ignores
// the schedule's times, pause and overlap policy. The job counts as one of the schedule's, so the
// overlap policy applies to later runs while it is running. Repeating the command with the same job
// ID returns Existing and changes nothing.
//
// Refusals: NOT_FOUND, INVALID, CONFLICT (the ID belongs to an unrelated job), and those of
// SubmitJob.
func TriggerSchedule(t *txn.Tx, c *fsmpb.TriggerSchedule) txn.Answer {
	s := loadSchedule(t, c.Namespace, c.Name)
	if s == nil {
		return unknownSchedule(c.Namespace, c.Name)
	}
	id, ok := record.JobIDOf(c.Job)
	switch {
	case !ok:
		return txn.Reject(refusal.CodeInvalid, "a job id has 16 bytes that are not all zero (a ULID)")
	case c.TickMs < 0 || c.TickMs > timeMaxMS:
		return txn.Reject(refusal.CodeInvalid, "the run time must be in Unix milliseconds, up to the year 9999")
	}
	if j := t.Job(id); j != nil {
		if j.Namespace != s.namespace || j.Opts.GetSchedule() != s.name {
			return txn.Reject(refusal.CodeConflict, "job %s already exists and does not belong to this schedule: choose a new id", id)
		}
		return txn.Answer{Job: id, Existing: true, State: j.State}
	}
	at := s.fromWall(t.Clock(), c.TickMs)
	if at == 0 {
		at = clock(t, s)
	}
	return submitRun(t, s, loadProgress(t, s.id), at, id, TickTriggered)
}

// Limits of one BackfillSchedule command.
const (
	backfillTicks = 1000
	backfillSteps = 50_000 // total steps of the jobs that it creates
)

// BackfillSchedule creates the jobs of past runs, oldest first, for Client.BackfillSchedule. It
// ignores the schedule's pause and overlap policy. A run's job ID is deterministic (TickJob), so a
// run whose job exists is skipped.
//
// It stops after 1,000 runs or 50,000 steps, when the entry's budget is spent, or before a run
// whose job is rejected. Answer.NextMS is then the time at which to continue.
//
// Refusals: NOT_FOUND, INVALID, and those of SubmitJob if the job of the first run is rejected.
func BackfillSchedule(t *txn.Tx, c *fsmpb.BackfillSchedule) txn.Answer {
	s := loadSchedule(t, c.Namespace, c.Name)
	switch {
	case s == nil:
		return unknownSchedule(c.Namespace, c.Name)
	case c.FromMs <= 0 || c.ToMs <= c.FromMs:
		return txn.Reject(refusal.CodeInvalid, "a backfill needs a start and a later end, in Unix milliseconds")
	case c.ToMs > t.Wall:
		return txn.Reject(refusal.CodeInvalid, "a backfill cannot end in the future: the time now is %d", t.Wall)
	}
	a, ans := loadProgress(t, s.id), txn.Answer{}
	steps := 0
	from, to := s.fromWall(t.Clock(), c.FromMs), s.fromWall(t.Clock(), c.ToMs)
	for at := s.after(from - 1); at != 0 && at < to; at = s.after(at) {
		if n := ans.Made + ans.Present; n == backfillTicks || steps >= backfillSteps || (n > 0 && t.Spent()) {
			ans.NextMS = s.toWall(t.Clock(), at)
			break
		}
		result := submitRun(t, s, a, at, TickJob(s.namespace, s.name, at), TickBackfilled)
		switch {
		case result.Refusal != nil && ans.Made+ans.Present == 0:
			return result
		case result.Refusal != nil:
			ans.NextMS = s.toWall(t.Clock(), at)
			return ans
		case result.Existing:
			ans.Present++
		default:
			ans.Made++
			markBackfill(t, a, result.Job)
			steps += len(t.Job(result.Job).Steps)
		}
	}
	return ans
}
