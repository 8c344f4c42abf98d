//go:build full

package appchaos

import (
	"strings"
	"testing"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/internal/appfault"
	"github.com/fanfold/fanfold/jepsen-lite/internal/coverage"
	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
	"github.com/fanfold/fanfold/jepsen-lite/internal/report"
	"github.com/fanfold/fanfold/jepsen-lite/internal/stepfault"
	"github.com/fanfold/fanfold/jepsen-lite/internal/testcluster"
)

var (
	seen   = coverage.Cell{Applies: true, Count: 1}
	missed = coverage.Cell{Applies: true}
)

// completeRun returns a run without gaps.
func completeRun() *run {
	r := &run{start: time.Now()}
	r.site = new(testcluster.Site)
	r.killer = new(killer)
	r.App = &Application{Load: "load", Check: "check", Time: time.Minute, AllowFailed: true, AllowUnfinished: true}
	r.report = Report{Acknowledged: 1, Duration: 22 * time.Second}
	r.evidence.Faults = []evidence.Fault{
		{Nemesis: killFault, Begin: time.Second},
		{Nemesis: deployFault, Begin: time.Second},
		{Nemesis: freezeFault, Begin: 2 * time.Second, End: 19 * time.Second},
	}
	r.submissions.Lost = []stepfault.Submission{{Begin: r.start, End: r.start.Add(stepfault.MaxWithheld)}}
	r.covered = &coverage.Table{
		Rows:            []*coverage.Row{{Task: "pay", Succeeded: true, Ran: seen, Repeated: seen, Stalled: seen}},
		Requested:       true,
		LastUnscheduled: r.start.Add(time.Minute),
		LastScheduled:   r.start.Add(time.Minute),
		Expiries:        []coverage.Expiry{{At: r.start.Add(17 * time.Second), TTL: 15 * time.Second}},
	}
	return r
}

func TestVerdict_StatesItsCoverage(t *testing.T) {
	const gaps = "was violated. GAPS:\n  - "
	for want, change := range map[string]func(*run, *coverage.Row){
		"checked was violated\n":                        func(*run, *coverage.Row) {},
		gaps + "the run ended early, after 22s of 1m0s": func(r *run, _ *coverage.Row) { r.endedEarly = true },
		gaps + "no --check":                             func(r *run, _ *coverage.Row) { r.App.Check = "" },
		gaps + "no acknowledgment was lost":             func(r *run, _ *coverage.Row) { r.submissions.Lost = nil },
		gaps + "never repeated: pay":                    func(_ *run, pay *coverage.Row) { pay.Repeated = missed },
		gaps + "never killed in the middle: pay":        func(_ *run, pay *coverage.Row) { pay.Killed = missed },
		gaps + "too short to be killed in the middle: pay": func(r *run, pay *coverage.Row) {
			pay.Killed = missed
			r.obstacles = map[[2]string]stepfault.Obstacle{{"pay", ""}: stepfault.TooShort}
		},
		"\nNot tried: errors of your services": func(*run, *coverage.Row) {},
		gaps + "never succeeded: pay":          func(_ *run, pay *coverage.Row) { pay.Succeeded = false },
		gaps + "must not overlap, so not stalled: pay": func(_ *run, pay *coverage.Row) {
			pay.Stalled = coverage.Cell{}
		},
		gaps + "3 of 3 process faults came after the work": func(r *run, _ *coverage.Row) {
			r.covered.LastUnscheduled = r.start
		},
		gaps + "not reached, or too short to take effect: freeze-worker": func(r *run, _ *coverage.Row) {
			r.covered.Expiries[0].At = r.start.Add(3 * time.Second)
		},
		gaps + "never ran: a [2Jb\n": func(r *run, _ *coverage.Row) {
			r.covered.Rows = append(r.covered.Rows, &coverage.Row{Task: "a\x1b[2Jb", Ran: missed})
		},
		"INCONCLUSIVE: the load submitted no job": func(r *run, _ *coverage.Row) {
			r.covered.Requested = false
			r.covered.Rows = append(r.covered.Rows, &coverage.Row{Task: "signup", Ran: missed})
		},
		"INCONCLUSIVE: no task was repeated or stalled": func(_ *run, pay *coverage.Row) {
			*pay = coverage.Row{Ran: seen, Repeated: missed, Moved: seen, Stalled: missed}
		},
		"FAILED: jobs were held for nondeterminism: job ": func(r *run, pay *coverage.Row) {
			pay.Held = seen
			r.covered.Holds = []coverage.Hold{{Task: "pay", Nondeterministic: true}}
		},
		gaps + "never drained (only workers of the Go SDK from 0.9 can be): pay": func(r *run, pay *coverage.Row) {
			pay.Drained = missed
			r.undrainable = true
		},
		gaps + "never killed just after a success: pay": func(_ *run, pay *coverage.Row) { pay.KilledAfter = missed },
		gaps + "no answer to a signal was lost":         func(r *run, _ *coverage.Row) { r.covered.Signaled = true },
		gaps + "left out by --nemesis: move, stall,": func(r *run, pay *coverage.Row) {
			r.kinds = appfault.Selection{Only: true, Kinds: []appfault.Kind{appfault.Repeat}}
			pay.Stalled = missed
		},
		"INCONCLUSIVE: no fault of --nemesis took effect": func(r *run, _ *coverage.Row) {
			r.kinds = appfault.Selection{Only: true, Kinds: []appfault.Kind{appfault.Drain}}
		},
		"was violated, but NO FAULT WAS INJECTED": func(r *run, _ *coverage.Row) {
			r.App.Nemeses = []string{appfault.None}
			r.kinds = appfault.Selection{Only: true}
			r.evidence.Faults = nil
		},
		gaps + "held for a panic": func(r *run, pay *coverage.Row) {
			pay.Held = seen
			r.covered.Holds = []coverage.Hold{{Task: "pay"}}
		},
	} {
		r := completeRun()
		change(r, r.covered.Rows[0])
		r.observeFreezes()
		var out strings.Builder
		report.PrintVerdict(&out, report.Run{
			Verdicts: r.verdicts(), Faults: r.allFaults(), Coverage: r.covered.Rows, Untested: r.gaps(),
			Jobs: r.figures(), Nemeses: r.App.Nemeses,
			Invalid: r.whyInconclusive([]time.Duration{time.Minute}),
		}, "")
		if !strings.Contains(out.String(), want) {
			t.Errorf("no %q in:\n%s", want, &out)
		}
	}
}
