package featuretest

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/cluster/tzdata"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/schedules"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

// tickModel is a naive model of an interval schedule, which enumerates every run.
type tickModel struct {
	anchor, interval int64
	missed           fsmpb.Missed
	max              int
	late             int64
	overlap          fsmpb.Overlap
	last             int64
	paused           bool
	running          []int64 // the times of the runs
	waiting          int64
	made             []int64
}

// entry simulates a log entry at time now.
func (m *tickModel) entry(now int64) {
	if m.waiting != 0 && len(m.running) == 0 {
		m.make(m.waiting)
		m.waiting = 0
	}
	if m.paused {
		return
	}
	var due []int64
	for at := m.anchor; at <= now; at += m.interval {
		if at > m.last {
			due = append(due, at)
		}
	}
	if len(due) == 0 {
		return
	}
	m.last = due[len(due)-1]
	keep := 1
	if m.missed == fsmpb.Missed_MISSED_FIRE_ALL {
		keep = m.max
	}
	for _, at := range due[max(0, len(due)-keep):] {
		if m.late > 0 && now-at > m.late {
			continue
		}
		switch busy := len(m.running) > 0 || m.waiting != 0; {
		case !busy || m.overlap == fsmpb.Overlap_OVERLAP_ALLOW:
			m.make(at)
		case m.overlap == fsmpb.Overlap_OVERLAP_CANCEL_OLD:
			m.running = nil
			m.make(at)
		case m.overlap == fsmpb.Overlap_OVERLAP_QUEUE_ONE && m.waiting == 0:
			m.waiting = at
		}
	}
}

func (m *tickModel) make(at int64) {
	m.running = append(m.running, at)
	m.made = append(m.made, at)
}

// A daily schedule in Berlin crosses both daylight saving changes, using the rules from its
// command. The runs are the same after a restart and in a replay.
func TestSchedule_TimeZonesAreInTheState(t *testing.T) {
	rules, err := tzdata.Load("Europe/Berlin")
	if err != nil {
		t.Fatal(err)
	}
	berlin, err := time.LoadLocationFromTZData("Europe/Berlin", rules)
	if err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		from time.Time
		want []string
	}{
		{time.Date(2026, 3, 28, 0, 0, 0, 0, berlin), []string{"03-28 02:30 CET", "03-29 03:00 CEST", "03-30 02:30 CEST"}},
		{time.Date(2026, 10, 24, 0, 0, 0, 0, berlin), []string{"10-24 02:30 CEST", "10-25 02:30 CEST", "10-26 02:30 CET"}},
	} {
		h := fsmtest.NewHarness(t)
		h.Now = test.from.UnixMilli()
		h.Apply(fsmtest.Every(t, "s", 0, func(c *fsmpb.SetSchedule) {
			c.Cron, c.Zone, c.ZoneData, c.Overlap = "30 2 * * *", "Europe/Berlin", rules, fsmpb.Overlap_OVERLAP_ALLOW
		}))
		for end := test.from.AddDate(0, 0, 3); h.Now < end.UnixMilli(); h.Now += 10 * 60_000 {
			h.Apply()
			if h.Index%100 == 0 {
				h.Reopen()
			}
		}
		var got []string
		for _, at := range h.TicksMade("s") {
			got = append(got, time.UnixMilli(at).In(berlin).Format("01-02 15:04 MST"))
		}
		if diff := cmp.Diff(test.want, got); diff != "" {
			t.Errorf("ticks (-want +got):\n%s", diff)
		}
		h.Replay(50)
	}
}

// A job that fails does not block later runs.
func TestSchedule_ABadTickDoesNotBlockTheNext(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(fsmtest.Every(t, "s", 1000, nil))
	h.Apply(fsmtest.OpenWorker("w", 1, "t"))
	for n := range 3 {
		h.Now += 1000
		r := h.Apply()
		if len(r.Grants) != 1 {
			t.Fatalf("tick %d: %d grants", n, len(r.Grants))
		}
		h.Apply(fsmtest.Failure(r.Grants[0], "boom", true))
	}
	if s := h.Schedule("s"); s.Fired != 3 || s.Running != 0 {
		t.Errorf("%d fired, %d running", s.Fired, s.Running)
	}
}

// 10,000 schedules fall due together. Each entry creates some of their jobs, and still applies
// other commands.
func TestSchedule_ManyDueAtOnceAreBoundedPerEntry(t *testing.T) {
	testrun.Slow(t)
	h := fsmtest.NewHarness(t)
	h.M.Opts.CheckInvariants = false
	const n = 10_000
	for i := 0; i < n; i += 1000 {
		var cmds []*fsmpb.Command
		for k := range 1000 {
			cmds = append(cmds, fsmtest.Every(t, fmt.Sprint("s", i+k), 3_600_000, nil))
		}
		h.Apply(cmds...)
	}
	h.Now += 3_600_000
	for entries, left := 1, uint64(n); left > 0; entries++ {
		r := h.Apply(fsmtest.Submit(fmt.Sprint("other", entries), fsmtest.Chain(t, 1), `1`))
		if r.Answers[0].Refusal != nil || entries > n/txn.MaxTimersPerEntry {
			t.Fatalf("entry %d: %v, %d ticks left", entries, r.Answers[0].Refusal, left)
		}
		fired := h.M.State.TicksFired
		if n-fired < left-txn.MaxTimersPerEntry || r.More != (fired < n) {
			t.Fatalf("entry %d: %d of %d fired, more %v", entries, fired, n, r.More)
		}
		left = n - fired
	}
	if err := h.M.Check(); err != nil {
		t.Error(err)
	}
}

// A drained queue rejects scheduled runs, and the schedule records that. The rejected runs can be
// backfilled after the queue is undrained.
func TestSchedule_ADrainedQueueRefusesTicks(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(fsmtest.Every(t, "s", 1000, func(c *fsmpb.SetSchedule) { c.Overlap = fsmpb.Overlap_OVERLAP_ALLOW }))
	begin := h.Now
	h.Now += 1000
	h.Apply(fsmtest.DrainQ("default"))
	h.Now += 1000
	h.Apply(fsmtest.UndrainQ("default"))
	h.Now += 1000
	h.Apply()
	if got := h.TicksMade("s"); !slices.Equal(got, []int64{begin + 1000, begin + 3000}) {
		t.Errorf("ticks with a job: %v from %d", got, begin)
	}
	if k := h.Schedule("s").Recent[1]; k.Outcome != schedules.TickRefused || k.TickMS != begin+2000 || h.M.State.TicksRefused != 1 {
		t.Errorf("the second tick is %+v", k)
	}
	if a := h.Apply(fsmtest.Backfill("s", begin+1, h.Now)).Answers[0]; a.Made != 1 || a.Present != 1 {
		t.Errorf("backfill: %+v", a)
	}
}
