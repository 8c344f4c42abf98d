package kernel_test

import (
	"fmt"
	"reflect"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/deadletter"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/schedules"
	"github.com/fanfold/fanfold/fsm/internal/view"
	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

const hourMS = 3_600_000

// newTwoClockHarness returns a harness whose entries carry both elapsed time and wall-clock time.
func newTwoClockHarness(t testing.TB) *fsmtest.Harness {
	h := fsmtest.NewHarness(t)
	h.Now = 1_000 * hourMS
	h.Apply(kernel.FinishUpgrade(meta.Version))
	return h
}

func timed(t testing.TB, job string, change func(*fsmpb.SubmitJob, *fsmpb.JobOptions)) *fsmpb.Command {
	c := fsmtest.Submit(job, fsmtest.Chain(t, 1), `1`)
	var o fsmpb.JobOptions
	change(c.GetSubmitJob(), &o)
	return fsmtest.WithOptions(c, &o)
}

// Stepping the wall clock does not move a start time or deadline that was given as a duration.
func TestWall_ClockAdjustmentDoesNotMoveRelativeTimers(t *testing.T) {
	for _, jump := range []int64{2 * hourMS, -2 * hourMS} {
		h := newTwoClockHarness(t)
		h.Apply(fsmtest.OpenWorker("w", 10, "t"))
		h.Apply(timed(t, "in", func(_ *fsmpb.SubmitJob, o *fsmpb.JobOptions) { o.StartInMs = 1_800_000 }))
		h.Apply(timed(t, "before", func(_ *fsmpb.SubmitJob, o *fsmpb.JobOptions) { o.StartInMs, o.StartWithinMs = 1_800_000, 1000 }))
		h.Ahead = jump
		if after := h.Granted("in", 2*hourMS); after != 1_800_000 {
			t.Errorf("a job that starts in 30 min started after %d ms, all clocks set by %d", after, jump)
		}
		if j := h.Job(fsmtest.JobID("before")); j.State != record.JobRunning {
			t.Errorf("a job that had to start within a second of its start is %s (%s)", j.State, j.CancelReason)
		}
	}
}

// A start date follows the wall clock when that is stepped in either direction, and so do the
// deadlines that count from it.
func TestWall_ADateGoesByTheWallClock(t *testing.T) {
	for _, test := range []struct{ jump, after int64 }{
		{0, 3 * hourMS}, {2 * hourMS, hourMS}, {-2 * hourMS, 5 * hourMS}, {4 * hourMS, 0},
	} {
		h := newTwoClockHarness(t)
		h.Apply(fsmtest.OpenWorker("w", 10, "t"))
		at := h.Now + 3*hourMS
		h.Apply(timed(t, "at", func(c *fsmpb.SubmitJob, o *fsmpb.JobOptions) {
			c.NotBeforeMs = at
			o.StartWithinMs = 1000
			o.TimeoutMs = 60_000
		}))
		h.Apply(timed(t, "canceled", func(c *fsmpb.SubmitJob, _ *fsmpb.JobOptions) { c.NotBeforeMs = at }))
		h.Apply(fsmtest.Cancel(fsmtest.JobID("canceled")))
		h.Ahead = test.jump
		h.Reopen()
		if after := h.Granted("at", 6*hourMS); after != test.after {
			t.Errorf("clocks set by %d: the job started after %d ms, want %d", test.jump, after, test.after)
		}
		h.Ahead = -10 * hourMS // stepping back does not affect a job that has started
		h.Now += 59_000
		h.Apply()
		if j := h.Job(fsmtest.JobID("at")); j.State != record.JobRunning {
			t.Errorf("after 59 s of 60 the job is %s", j.State)
		}
		h.Now += 2000
		h.Apply()
		if j := h.Job(fsmtest.JobID("at")); j.State != record.JobFailure {
			t.Errorf("after 61 s of 60 the job is %s", j.State)
		}
	}
}

// A job that must start by a date expires when the wall clock reaches it.
func TestWall_StartBy(t *testing.T) {
	h := newTwoClockHarness(t)
	h.Apply(timed(t, "a", func(_ *fsmpb.SubmitJob, o *fsmpb.JobOptions) { o.StartByMs = h.Now + 3*hourMS }))
	h.Ahead = 2 * hourMS
	h.Now += hourMS - 1
	h.Apply()
	if h.Job(fsmtest.JobID("a")).State != record.JobRunning {
		t.Errorf("too early: %+v", h.Job(fsmtest.JobID("a")))
	}
	h.Now++
	h.Apply()
	if h.Job(fsmtest.JobID("a")).State != record.JobCanceled {
		t.Errorf("too late: %+v", h.Job(fsmtest.JobID("a")))
	}
}

// Timers set at cluster version 1, which had a single clock, fire once after the upgrade and can
// still be canceled.
func TestWall_TimersOfVersion1GoOn(t *testing.T) {
	h := fsmtest.NewHarness(t)
	cron := func(name string) *fsmpb.Command {
		return fsmtest.Every(t, name, 0, func(c *fsmpb.SetSchedule) { c.Cron = "0 * * * *" })
	}
	at := func(job string) *fsmpb.Command {
		return timed(t, job, func(c *fsmpb.SubmitJob, o *fsmpb.JobOptions) { c.NotBeforeMs, o.StartByMs = h.Now+5000, h.Now+9000 })
	}
	h.Apply(fsmtest.OpenWorker("w", 10, "t"), cron("s"), cron("paused"), at("a"), at("canceled"))
	h.Apply(kernel.FinishUpgrade(meta.Version))
	h.Ahead = -10_000
	h.Apply(fsmtest.PauseOf("paused", false), fsmtest.Cancel(fsmtest.JobID("canceled")))
	h.Now += 5000
	if r := h.Apply(); len(r.Grants) != 1 {
		t.Errorf("after 5 s %d tasks are granted", len(r.Grants))
	}
	for range 3 * 60 {
		h.Now += 60_000
		h.Apply()
	}
	if s := h.Schedule("s"); s.Fired+s.Skipped != 3 || s.Missed != 0 {
		t.Errorf("the schedule is %+v", s)
	}
	h.Replay(3)
}

// Stepping the wall clock never makes an interval schedule run early, late or twice.
func TestSchedule_AnIntervalGoesByElapsedTime(t *testing.T) {
	h := newTwoClockHarness(t)
	h.Apply(fsmtest.Every(t, "s", 60_000, func(c *fsmpb.SetSchedule) {
		c.Overlap, c.StartMs = fsmpb.Overlap_OVERLAP_ALLOW, h.Now+60_000
	}))
	for _, jump := range []int64{0, 2 * hourMS, -3 * hourMS, 1234, 0} {
		h.Ahead = jump
		for range 10 {
			before := h.Schedule("s").Fired
			h.Now += 59_999
			h.Apply()
			early := h.Schedule("s").Fired
			h.Now++
			h.Apply()
			s := h.Schedule("s")
			if early != before || s.Fired != before+1 || s.Missed != 0 || s.Recent[0].TickMS != h.Now+h.Ahead {
				t.Fatalf("clocks set by %d: %d fired, then %d, then %+v; now %d", jump, before, early, s, h.Now+h.Ahead)
			}
		}
	}
}

// This test steps the wall clock back and forth at random, and purges jobs at once, so that only
// the schedule remembers its past runs. No scheduled time may get two jobs, and each one that the
// clock passes normally must get one.
func TestSchedule_ACronFollowsTheClocksAndNoTickHasTwoJobs(t *testing.T) {
	testrun.CheckN(t, testrun.Sized(5, 20), func(rt *rapid.T) {
		s := fsmtest.NewScript(t, rt)
		h := s.H
		defer func() { s.H.M.Close() }()
		h.Now = 1000 * hourMS
		h.Apply(kernel.FinishUpgrade(meta.Version))
		h.Apply(fsmtest.Every(t, "s", 0, func(c *fsmpb.SetSchedule) {
			c.Cron = "* * * * *"
			c.Overlap = fsmpb.Overlap_OVERLAP_ALLOW
			c.RetainMs = 1
			c.Missed, c.MissedMax = fsmpb.Missed(rapid.IntRange(0, 1).Draw(rt, "missed")), 3
		}), fsmtest.OpenWorker("w", 1000, "t"))
		made := map[int64]bool{h.Now: true} // the first run comes after the schedule's creation
		entry := func() (fired []int64) {
			var done []*fsmpb.Command
			for _, g := range h.Apply().Grants {
				if made[g.TickMS] {
					rt.Fatalf("tick %d has two jobs (guarantee 8)", g.TickMS)
				}
				made[g.TickMS] = true
				fired = append(fired, g.TickMS)
				done = append(done, fsmtest.Complete(g, `1`))
			}
			if len(done) > 0 {
				h.Apply(done...)
			}
			return fired
		}
		clockSteps := 0
		rt.Repeat(map[string]func(*rapid.T){
			"minutes": func(rt *rapid.T) {
				for range rapid.IntRange(1, 5).Draw(rt, "n") {
					h.Now += 60_000
					wall := h.Now + h.Ahead
					due := wall - wall%60_000
					known := made[due]
					if fired := entry(); !known && clockSteps <= schedules.PassesMax && !slices.Contains(fired, due) {
						rt.Fatalf("tick %d has no job; fired %v, schedule %+v", due, fired, h.Schedule("s"))
					}
				}
			},
			"set": func(rt *rapid.T) {
				h.Ahead += rapid.SampledFrom([]int64{1, -1, 2, -2, 17, -17, 120, -120}).Draw(rt, "by") * 60_000
				clockSteps++
				entry()
			},
			"reopen": func(*rapid.T) { h.Reopen() },
		})
		h.Replay(5)
	})
}

// When the wall clock is stepped back, all schedules adjust, even if there are too many for one
// entry.
func TestSchedule_ManyHearThatTheClockWasSetBack(t *testing.T) {
	h := newTwoClockHarness(t)
	h.M.Opts.CheckInvariants = false
	const n = 2*schedules.SetBackMax + 10
	var cmds []*fsmpb.Command
	for i := range n {
		cmds = append(cmds, fsmtest.Every(t, fmt.Sprint("s", i), 0, func(c *fsmpb.SetSchedule) {
			c.Cron, c.Overlap = "* * * * *", fsmpb.Overlap_OVERLAP_ALLOW
		}))
	}
	h.Apply(cmds...)
	pass := func(d int64) {
		h.Now += d
		for h.Apply().More {
		}
		for range 5 {
			h.Now++
			h.Apply()
		}
	}
	h.Ahead = 2 * hourMS
	pass(60_000)
	h.Ahead = 0
	pass(0)
	before := h.M.State.TicksFired
	pass(60_000)
	if got := h.M.State.TicksFired - before; got != n {
		t.Errorf("%d of %d schedules ticked in the first minute after the clock was set back", got, n)
	}
	if err := h.M.Check(); err != nil {
		t.Error(err)
	}
}

// TestWall_EveryTimeThatIsShownIsAWallTime searches the results of all views for timestamps that
// are on the elapsed-time clock.
func TestWall_EveryTimeThatIsShownIsAWallTime(t *testing.T) {
	h := newTwoClockHarness(t)
	const years = 10 * 365 * 24 * hourMS
	h.Ahead = years
	h.Apply(fsmtest.OpenWorker("w", 2, "t"), fsmtest.Every(t, "every", 60_000, nil),
		fsmtest.Every(t, "cron", 0, func(c *fsmpb.SetSchedule) { c.Cron = "* * * * *" }))
	batch := fsmtest.NewBatch(t, "b")
	batch.ExpiresMs = h.Now + h.Ahead + hourMS
	h.Apply(fsmtest.SetEndpoint("e"), fsmtest.CreateBatchCmd(batch))
	h.Apply(fsmtest.Submit("dead", fsmtest.Chain(t, 1), `1`))
	h.Apply(fsmtest.Failure(h.Last.Grants[0], "boom", true))
	h.Apply(fsmtest.Submit("retry", fsmtest.Chain(t, 1), `1`))
	h.Apply(fsmtest.Failure(h.Last.Grants[0], "boom", false))
	h.Apply(timed(t, "at", func(c *fsmpb.SubmitJob, _ *fsmpb.JobOptions) { c.NotBeforeMs = h.Now + h.Ahead + hourMS }))
	h.Apply(timed(t, "in", func(_ *fsmpb.SubmitJob, o *fsmpb.JobOptions) { o.StartInMs = hourMS }))
	h.Apply(fsmtest.Submit("runs", fsmtest.Chain(t, 1), `1`))
	h.Now += 60_000
	h.Apply()

	v := h.M.View()
	defer v.Close()
	seen := 0
	var look func(path string, x reflect.Value)
	look = func(path string, x reflect.Value) {
		switch x.Kind() {
		case reflect.Pointer, reflect.Interface:
			if !x.IsNil() {
				look(path, x.Elem())
			}
		case reflect.Slice:
			for i := range x.Len() {
				look(path, x.Index(i))
			}
		case reflect.Struct:
			for i := range x.NumField() {
				if x.Type().Field(i).IsExported() {
					look(path+"."+x.Type().Field(i).Name, x.Field(i))
				}
			}
		case reflect.Int64:
			switch ms := x.Int(); {
			case ms > h.Now-100*hourMS && ms < h.Now+100*hourMS:
				t.Errorf("%s is %d, an elapsed time; it is %d", path, ms, h.Now)
			case ms > years:
				seen++
			}
		}
	}
	show := func(path string) func(x any, err error) {
		return func(x any, err error) {
			t.Helper()
			if err != nil {
				t.Fatalf("%s: %v", path, err)
			}
			before := seen
			look(path, reflect.ValueOf(x))
			if seen == before {
				t.Errorf("%s shows no time", path)
			}
		}
	}
	for _, job := range []string{"dead", "retry", "at", "in", "runs"} {
		id := fsmtest.JobID(job)
		show("job " + job)(v.Job(id))
		show("explanation of " + job)(v.Explain(id, "", nil))
		if job == "dead" || job == "retry" || job == "runs" {
			all, _, err := v.Attempts(id, view.AttemptFilter{}, view.AttemptToken{}, 10)
			show("attempts of "+job)(all, err)
		}
	}
	tasks, _, err := v.Tasks(fsmtest.JobID("in"), "", 0, record.TaskRef{}, 10)
	show("tasks")(tasks, err)
	show("workers")(v.Sessions())
	show("schedule every")(v.Schedule("default", "every"))
	show("schedule cron")(v.Schedule("default", "cron"))
	show("preview")(v.PreviewSchedule("default", "every", v.WallMS(), 3))
	show("batch")(v.Batch(record.BatchID(batch.Batch)))
	show("endpoints")(v.Endpoints("default"))
	deliveries, _, err := v.Deliveries("default", "e", 0, 0, 10)
	show("deliveries")(deliveries, err)
	since := &fsmpb.DeadFilter{SinceMs: v.WallMS() - hourMS, UntilMs: v.WallMS() + hourMS}
	dead, _, err := v.Dead("default", since, deadletter.DeadToken{}, 10)
	show("dead jobs")(dead, err)
	groups, _, err := v.DeadGroups("default", since)
	show("groups of dead jobs")(groups, err)
}
