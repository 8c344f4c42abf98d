//go:build full

package featuretest

import (
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/schedules"
	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

// TestSchedule_OneJobPerScheduledRun checks that a schedule creates exactly the jobs that the model
// does, each once, across restarts, gaps between entries, pauses, and jobs that end at random.
func TestSchedule_OneJobPerScheduledRun(t *testing.T) {
	testrun.Check(t, func(rt *rapid.T) {
		s := fsmtest.NewScript(t, rt)
		h := s.H
		defer func() { s.H.M.Close() }()
		m := &tickModel{
			anchor: h.Now, interval: rapid.SampledFrom([]int64{1000, 7000, 30_000}).Draw(rt, "every"),
			missed: fsmpb.Missed(rapid.IntRange(0, 2).Draw(rt, "missed")), max: rapid.IntRange(1, 5).Draw(rt, "max"),
			overlap: fsmpb.Overlap(rapid.IntRange(0, 3).Draw(rt, "overlap")), last: h.Now,
		}
		if m.missed == fsmpb.Missed_MISSED_SKIP {
			m.late = rapid.SampledFrom([]int64{500, 3000}).Draw(rt, "late")
		}
		h.Apply(fsmtest.Every(t, "s", m.interval, func(c *fsmpb.SetSchedule) {
			c.Missed, c.MissedMax, c.Overlap, c.LateMs = m.missed, uint32(m.max), m.overlap, m.late
		}))
		entry := func(cmds ...*fsmpb.Command) {
			h.Apply(cmds...)
			m.entry(h.Now)
		}
		rt.Repeat(map[string]func(*rapid.T){
			"time": func(rt *rapid.T) {
				h.Now += rapid.SampledFrom([]int64{1, 400, 999, 1000, 6500, 31_000, 200_000}).Draw(rt, "ms")
				entry()
			},
			"end": func(rt *rapid.T) {
				if len(m.running) == 0 {
					rt.Skip()
				}
				i := rapid.IntRange(0, len(m.running)-1).Draw(rt, "job")
				entry(fsmtest.Cancel(schedules.TickJob("default", "s", m.running[i])))
				m.running = slices.Delete(m.running, i, i+1)
			},
			"pause": func(*rapid.T) {
				entry(fsmtest.PauseOf("s", false))
				m.paused, m.waiting = true, 0
			},
			"resume": func(*rapid.T) {
				entry(fsmtest.PauseOf("s", true))
				if m.paused {
					m.paused, m.last = false, h.Now
				}
			},
			"reopen":   func(*rapid.T) { h.Reopen() },
			"snapshot": s.Snapshot,
			"": func(rt *rapid.T) {
				if diff := cmp.Diff(m.made, h.TicksMade("s")); diff != "" {
					rt.Fatalf("the jobs of ticks (-model +state), law 8:\n%s", diff)
				}
			},
		})
	})
}
