package schedules

import (
	"bytes"
	"time"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
)

// ScheduleView is a schedule as users see it.
type ScheduleView struct {
	Set                  *fsmpb.SetSchedule // the definition, with the current value of Paused
	Workflow             string
	Revision             string
	CreatedMS, UpdatedMS int64
	Note                 string // why it is paused, or a problem with its cron expression
	NextTickMS           int64  // 0 if it is paused or has no more runs
	NextDueMS            int64  // NextTickMS plus jitter
	LastTickMS           int64  // 0 if no run has been handled yet
	WaitingTickMS        int64  // the run that waits for the running jobs; 0 if none
	Running              uint64 // jobs that have not ended
	Fired, Skipped       uint64
	Missed, Refused      uint64
	Recent               []TickView  // newest first, at most ten
	Holding              *HoldingJob // the job that blocks the next run; nil if none
	ZoneRelease          string      // tz database release of its zone rules; "" if unknown or about to change

	results []result
}

// TickView is a past run of a schedule, or a future one in a preview.
type TickView struct {
	TickMS  int64
	DueMS   int64 // in a preview: TickMS plus jitter
	AtMS    int64 // when the run was handled
	Outcome Outcome
	Job     record.JobID // zero if no job was created
	Reason  string       // why it was rejected or skipped, or how many earlier runs were missed too
	Local   time.Time
}

// Schedule returns a schedule, or ErrNotFound.
func (v View) Schedule(namespace, name string) (s *ScheduleView, err error) {
	defer record.Catch(&err)
	s = v.schedule(namespace, name)
	if s == nil {
		return nil, job.ErrNotFound
	}
	return s, nil
}

// Schedules returns up to limit schedules of a namespace, sorted by name, starting after the given
// name ("" for the first page). Pass the returned name to get the following page; it is "" on the
// last one.
func (v View) Schedules(namespace, after string, limit int) (all []*ScheduleView, next string, err error) {
	defer record.Catch(&err)
	low := keySchedule(namespace, after)
	if after != "" {
		low = append(low, 0)
	}
	v.Disk.Scan(low, record.PrefixEnd(keySchedule(namespace, "")), func(k, _ []byte) bool {
		if len(all) == limit {
			next = all[limit-1].Set.Name
			return false
		}
		_, name := parseSchedule(k)
		all = append(all, v.schedule(namespace, name))
		return true
	})
	return all, next, nil
}

func (v View) storedSchedule(namespace, name string) *schedule {
	b := v.Disk.Get(keySchedule(namespace, name))
	if b == nil {
		return nil
	}
	return decodeSchedule(namespace, name, append([]byte(nil), b...))
}

func (v View) schedule(namespace, name string) *ScheduleView {
	s := v.storedSchedule(namespace, name)
	if s == nil {
		return nil
	}
	a := decodeProgress(s.id, v.Disk.MustGet(keyProgress(s.id)))
	wall := func(at int64) int64 { return s.toWall(&v.State, at) }
	if a.due == held {
		a.due = s.dueAt(a.next)
	}
	view := &ScheduleView{
		Set: &fsmpb.SetSchedule{
			Namespace: namespace, Name: name, Cron: s.cron, EveryMs: s.everyMS, Zone: s.zone, ZoneData: s.zoneData, Graph: s.graph,
			Input: &fsmpb.Value{Inline: s.input}, RetainMs: s.retainMS, Options: s.options, Missed: s.missed, MissedMax: s.missedMax,
			Overlap: s.overlap, StartMs: s.startMS, EndMs: s.endMS, JitterMs: s.jitterMS, LateMs: s.lateMS, Paused: a.paused, ByName: s.byName,
		},
		Workflow: s.workflow, LastTickMS: wall(a.lastHandled), CreatedMS: v.State.Shown(s.createdMS),
		UpdatedMS: v.State.Shown(s.updatedMS), Note: s.note(a),
		NextTickMS: wall(a.next), NextDueMS: wall(a.due), WaitingTickMS: wall(a.waiting), Running: a.running,
		Fired: a.fired, Skipped: a.skipped, Missed: a.missed, Refused: a.refused, Holding: v.blockingJob(s, a),
		results: a.results, Revision: s.revision(),
	}
	if raw := v.Disk.Get(keyZone(s.zone)); s.zone != "" && raw != nil {
		if z := decodeZone(raw); bytes.Equal(z.data, s.zoneData) {
			view.ZoneRelease = z.release
		}
	}
	for _, k := range a.recent {
		view.Recent = append(view.Recent, TickView{TickMS: wall(k.tick), AtMS: v.State.Shown(k.at), Outcome: k.outcome, Job: k.job, Reason: k.reason})
	}
	return view
}

// PreviewSchedule returns the first n runs of a stored schedule after a time, or ErrNotFound.
func (v View) PreviewSchedule(namespace, name string, afterMS int64, n int) (ticks []TickView, err error) {
	defer record.Catch(&err)
	s := v.storedSchedule(namespace, name)
	if s == nil {
		return nil, job.ErrNotFound
	}
	ticks = s.preview(s.fromWall(&v.State, afterMS), n)
	for i := range ticks {
		k := &ticks[i]
		k.TickMS, k.DueMS = s.toWall(&v.State, k.TickMS), s.toWall(&v.State, k.DueMS)
		k.Local = time.UnixMilli(k.TickMS).In(s.loc)
	}
	return ticks, nil
}

// PreviewSchedule returns the first n runs after a time for a schedule that is not stored. It
// validates the times but not the job. The error is a *refusal.Refusal.
func PreviewSchedule(c *fsmpb.SetSchedule, afterMS int64, n int) ([]TickView, error) {
	s, r := newSchedule(c)
	if r != nil {
		return nil, r
	}
	s.createdMS = afterMS
	if s.derive() != nil {
		return nil, refusal.New(refusal.CodeInvalid, "the schedule cannot be read")
	}
	return s.preview(afterMS, n), nil
}

func (s *schedule) preview(afterMS int64, n int) (ticks []TickView) {
	for at := s.after(afterMS); at != 0 && len(ticks) < n; at = s.after(at) {
		ticks = append(ticks, TickView{TickMS: at, DueMS: s.dueAt(at), Local: time.UnixMilli(at).In(s.loc)})
	}
	return ticks
}
