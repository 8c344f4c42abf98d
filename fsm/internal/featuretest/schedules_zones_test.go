package featuretest

import (
	"fmt"
	"testing"
	"time"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/schedules"
)

func zoned(t testing.TB, name, cron string, data []byte, change func(*fsmpb.SetSchedule)) *fsmpb.Command {
	return fsmtest.Every(t, name, 0, func(c *fsmpb.SetSchedule) {
		c.Cron, c.Zone, c.ZoneData, c.ZoneRelease, c.Overlap = cron, "Land/City", data, "2026a", fsmpb.Overlap_OVERLAP_ALLOW
		if change != nil {
			change(c)
		}
	})
}

// A schedule with fixed hours creates one job for each local date and time, no matter when new zone
// rules arrive or in which direction they shift the clock.
func TestSetZones_EachDateHasItsTicks(t *testing.T) {
	const half = 1_800_000
	begin := time.Date(2026, 7, 6, 22, 0, 0, 0, time.UTC).UnixMilli() // midnight in Berlin
	old, err := time.LoadLocationFromTZData("old", fsmtest.RulesOf(t, "Europe/Berlin"))
	record.Must(err)
	for _, to := range []string{"Europe/Athens", "Europe/London", "America/New_York", "Asia/Kolkata", "Asia/Tokyo"} {
		later, err := time.LoadLocationFromTZData("new", fsmtest.RulesOf(t, to))
		record.Must(err)
		for _, c := range []struct {
			jitter int64
			when   int // when the rules change: after the half-hour run or the full-hour run
		}{{0, 70}, {0, 71}, {half, 70}, {half, 71}} {
			h := fsmtest.NewHarness(t)
			h.M.Opts.CheckInvariants = false // too many entries; checked once at the end
			h.Now = begin - half
			h.Apply(kernel.FinishUpgrade(meta.Version2))
			for hour := range 24 { // one schedule at each distance from the rule change
				h.Apply(zoned(t, fmt.Sprint("s", hour), fmt.Sprint("0,30 ", hour, " * * *"), fsmtest.RulesOf(t, "Europe/Berlin"), func(s *fsmpb.SetSchedule) {
					s.JitterMs, s.Missed = c.jitter, fsmpb.Missed_MISSED_FIRE_ALL
				}))
			}
			for n := range 4 * 48 {
				h.Now += half
				if n == c.when {
					h.Apply(fsmtest.SetZone("Land/City", "2026b", fsmtest.RulesOf(t, to)))
				}
				for more := true; more; more = h.Last.NextDueMS != 0 && h.Last.NextDueMS <= h.Now {
					h.Apply()
				}
			}
			for hour := range 24 {
				s := h.Schedule(fmt.Sprint("s", hour))
				if s.ZoneRelease != "2026b" {
					t.Errorf("%s: schedule %d goes by release %q", to, hour, s.ZoneRelease)
				}
				shown, last := map[string]int{}, 0
				for _, k := range s.Recent {
					at := time.UnixMilli(k.TickMS).In(old)
					if at.Hour() != hour {
						at = at.In(later)
					}
					shown[at.Format("2 15:04 ")+k.Outcome.String()]++
					last = max(last, at.Day())
				}
				for day := 7; day < last; day++ {
					for _, minute := range []int{0, 30} {
						if what := fmt.Sprintf("%d %02d:%02d FIRED", day, hour, minute); shown[what] != 1 {
							t.Errorf("%s, %v: %s %d times: %v", to, c, what, shown[what], shown)
						}
					}
				}
				if last < 9 {
					t.Errorf("%s, %v: the last tick is on day %d", to, c, last)
				}
			}
			if err := h.M.Check(); err != nil {
				t.Error(err)
			}
		}
	}
}

// A schedule that is rejected for exceeding the maximum stores nothing, not even its zone's rules.
func TestSetSchedule_OneTooManyStoresNothing(t *testing.T) {
	defer func(n uint64) { schedules.SchedulesMax = n }(schedules.SchedulesMax)
	schedules.SchedulesMax = 0
	h := fsmtest.NewHarness(t)
	h.Apply(kernel.FinishUpgrade(meta.Version2))
	r := h.Apply(zoned(t, "s", "0 6 * * *", fsmtest.RulesOf(t, "Europe/Berlin"), nil))
	v := h.M.View()
	defer v.Close()
	if all, err := v.ZoneReleases(); err != nil || len(all) > 0 || r.Answers[0].Refusal == nil {
		t.Errorf("the answer is %+v, and stored are %v, %v", r.Answers[0], all, err)
	}
}

// A run that is delayed by jitter keeps its time, and the schedule adopts the new rules afterwards.
func TestSetZones_WhatWaitsForItsJitterKeepsItsTime(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Now = time.Date(2026, 7, 6, 3, 30, 0, 0, time.UTC).UnixMilli()
	h.Apply(kernel.FinishUpgrade(meta.Version2),
		zoned(t, "s", "0 6 * * *", fsmtest.RulesOf(t, "Europe/Berlin"),
			func(c *fsmpb.SetSchedule) { c.JitterMs = 6 * 3_600_000 }))
	s := h.Schedule("s")
	tick, due := s.NextTickMS, s.NextDueMS
	h.Now = tick + 1
	h.Apply(fsmtest.SetZone("Land/City", "2026b", fsmtest.RulesOf(t, "Europe/London")))
	h.Now = due - 1
	h.Apply()
	s = h.Schedule("s")
	if s.NextTickMS != tick || s.NextDueMS != due || s.Fired != 0 || s.ZoneRelease != "" {
		t.Errorf("before it is due: %+v", s)
	}
	h.Now = due
	h.Apply()
	h.Now++
	h.Apply()
	next := time.Date(2026, 7, 7, 5, 0, 0, 0, time.UTC).UnixMilli() // 6:00 in London
	s = h.Schedule("s")
	if s.Fired != 1 || s.LastTickMS != tick || s.NextTickMS != next || s.ZoneRelease != "2026b" {
		t.Errorf("then: %+v", s)
	}
}

// A new schedule uses the replicated rules rather than those of the node that got the call. Older
// rules change nothing.
func TestSetZones_ANewScheduleGoesByTheLog(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(kernel.FinishUpgrade(meta.Version2), zoned(t, "a", "0 6 * * *", fsmtest.RulesOf(t, "Europe/Berlin"), nil))
	h.Apply(fsmtest.SetZone("Land/City", "2026b", fsmtest.RulesOf(t, "Europe/London")), fsmtest.SetZone("Land/City", "2025z", fsmtest.RulesOf(t, "Asia/Tokyo")))
	h.Apply(zoned(t, "b", "0 6 * * *", fsmtest.RulesOf(t, "Europe/Berlin"), nil))
	a, b := h.Schedule("a"), h.Schedule("b")
	if a.NextTickMS != b.NextTickMS || a.ZoneRelease != "2026b" || b.ZoneRelease != "2026b" ||
		string(b.Set.ZoneData) != string(fsmtest.RulesOf(t, "Europe/London")) {
		t.Errorf("%+v\nand %+v", a, b)
	}
	before := *a
	h.Apply(zoned(t, "a", "0 6 * * *", fsmtest.RulesOf(t, "Asia/Tokyo"), nil))
	a = h.Schedule("a")
	if a.NextTickMS != before.NextTickMS {
		t.Errorf("set again, its next tick is %d; it was %d", a.NextTickMS, before.NextTickMS)
	}
	h.Replay(3)
}

// Schedules from version 1, which stored zone rules only in each schedule, are updated too.
func TestSetZones_SchedulesOfBeforeFollow(t *testing.T) {
	h := fsmtest.NewHarness(t)
	const n = 2*schedules.SetBackMax + 1
	var cmds []*fsmpb.Command
	for i := range n {
		cmds = append(cmds, zoned(t, fmt.Sprint("s", i), "0 6 * * *", fsmtest.RulesOf(t, "Europe/Berlin"), func(c *fsmpb.SetSchedule) { c.ZoneRelease = "" }))
	}
	h.M.Opts.CheckInvariants = false
	h.Apply(cmds...)
	if r := h.Apply(fsmtest.SetZone("Land/City", "2026b", fsmtest.RulesOf(t, "Europe/London"))); r.Answers[0].Refusal == nil {
		t.Error("the rules can be set before version 2, where an older program does not know the command")
	}
	h.Apply(kernel.FinishUpgrade(meta.Version2))
	stale := func() map[string]bool {
		v := h.M.View()
		defer v.Close()
		all := map[string]bool{}
		for next, err := v.StaleZones(nil, 100, all); next != nil; next, err = v.StaleZones(next, 100, all) {
			record.Must(err)
		}
		return all
	}
	if all := stale(); !all["Land/City"] {
		t.Errorf("the zones that are behind: %v", all)
	}
	h.Apply(fsmtest.SetZone("Land/City", "2026b", fsmtest.RulesOf(t, "Europe/London")))
	for range 10 {
		h.Now++
		h.Apply()
	}
	if all := stale(); len(all) != 0 {
		t.Errorf("the zones that are behind, afterwards: %v", all)
	}
	if err := h.M.Check(); err != nil {
		t.Error(err)
	}
}

// The timer of a schedule from before version 2 uses elapsed time, which may be hours behind.
func TestSetZones_AScheduleOfBeforeVersion2(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Now = time.Date(2026, 7, 6, 3, 30, 0, 0, time.UTC).UnixMilli()
	h.Apply(zoned(t, "s", "0 6 * * *", fsmtest.RulesOf(t, "Europe/Berlin"), nil))
	h.Apply(kernel.FinishUpgrade(meta.Version2))
	h.Ahead = 3_600_000
	h.Apply(fsmtest.SetZone("Land/City", "2026b", fsmtest.RulesOf(t, "Europe/London")))
	for n := 0; n < 5 && (n == 0 || h.Last.More); n++ {
		h.Now++
		h.Apply()
	}
	if s := h.Schedule("s"); h.Last.More || s.Fired != 1 || s.ZoneRelease != "2026b" {
		t.Errorf("more is due: %v; the schedule is %+v", h.Last.More, s)
	}
}
