package featuretest

import (
	"fmt"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

// Firing many long-overdue schedules, or schedules with large jobs, is spread over several entries.
func TestSchedule_AnEntryIsBounded(t *testing.T) {
	testrun.Slow(t)
	for name, c := range map[string]struct {
		schedules, steps int
		first            uint64 // timers that the first entry fires
	}{
		"ticks to step over": {schedules: 510, steps: 1, first: 500}, // each counts 100 missed runs
		"steps of jobs":      {schedules: 6, steps: 10_000, first: 5},
	} {
		h := fsmtest.NewHarness(t)
		var cmds []*fsmpb.Command
		for i := range c.schedules {
			cmds = append(cmds, fsmtest.Every(t, fmt.Sprint(i), 1000, func(s *fsmpb.SetSchedule) {
				s.Graph = dag.Encode(fsmtest.Chain(t, c.steps))
				if c.steps == 1 {
					s.Missed, s.LateMs = fsmpb.Missed_MISSED_SKIP, 1
				}
			}))
		}
		h.Apply(cmds...)
		h.Now += 1000
		if c.steps == 1 {
			h.Now += 3_600_002
		}
		before := h.M.State.TimersFired
		if r := h.Apply(); h.M.State.TimersFired-before != c.first || !r.More {
			t.Errorf("%s: the first entry fires %d, more %v; want %d", name, h.M.State.TimersFired-before, r.More, c.first)
		}
		if r := h.Apply(); h.M.State.TimersFired-before != uint64(c.schedules) || r.More {
			t.Errorf("%s: after the second entry %d are fired, more %v", name, h.M.State.TimersFired-before, r.More)
		}
	}
}
