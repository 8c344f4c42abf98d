package sandbox

import (
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/evidence"
	"github.com/fanfold/fanfold/jepsen-lite/ledger"
	"github.com/fanfold/fanfold/jepsen-lite/report"
	"github.com/fanfold/fanfold/jepsen-lite/timeline"
)

// judge sets the verdict on the user's application, and writes the HTML report.
func (r *run) judge(replay *ledger.Ledger) error {
	e := &r.evidence
	e.Ledger, e.Start, e.Load = replay, r.start, r.report.Duration
	completions := timeline.Completions(replay.Entries, r.start)
	run := &report.Run{
		Title: "Chaos test of " + r.App.Worker, Nodes: len(r.site.Nodes), Workers: r.App.Workers, LogStore: "wal", Seed: r.Seed,
		Seconds: e.Load.Seconds(), Again: r.App.Again, Faults: e.Faults, Verdicts: r.verdicts(), Jobs: r.figures(),
		Gaps: timeline.Gaps(e.Ops, e.Faults, e.Load), Outage: timeline.Outage(e.Ops, nil, e.Faults, e.Load),
		Leaders: timeline.Leaders(replay.Entries, e.Samples, r.start),
	}
	if len(e.Faults) == 0 {
		run.Invalid = []string{"no fault was injected: increase --time"}
	} else if !slices.ContainsFunc(completions, func(at time.Duration) bool { return at > e.Faults[0].Begin }) {
		run.Invalid = []string{"no task finished after the first fault: use a --load command that keeps submitting jobs"}
	}
	r.report.Verdict = run
	return report.Write(filepath.Join(r.Dir, "report.html"), *run, e)
}

func (r *run) verdicts() []evidence.Verdict {
	all, found := []evidence.Verdict{r.exits, r.checked}, &r.report
	add := func(id, rule string, cases int, violations []string) {
		v := evidence.Verdict{ID: id, Rule: rule, Count: cases}
		for _, text := range violations {
			v.Violate(text)
		}
		all = append(all, v)
	}
	add("S1", "no acknowledged job is lost", found.Acknowledged, found.Lost)
	add("X1", "all nodes have the same log, and the state that a replay of it gives", len(r.site.Nodes), found.Divergences)
	add("L5", "no node exits by itself", len(r.site.Nodes), found.Exits)
	if !r.App.AllowFailed {
		add("Y2", "no job fails (see --allow-failed)", found.Acknowledged, found.Failed)
	}
	if !r.App.AllowUnfinished {
		add("Y3", "every job finishes after the faults (see --settle and --allow-unfinished)", found.Acknowledged, found.Unfinished)
	}
	return slices.DeleteFunc(all, func(v evidence.Verdict) bool { return v.Idle() })
}

func (r *run) figures() []report.Figure {
	found, lost, released := &r.report, 0, 0
	for _, t := range found.Repeats {
		lost, released = lost+t.LostLease, released+t.Released
	}
	repeated := fmt.Sprintf("%d on purpose or released by their worker, %d after a lost worker", released, lost)
	if r.App.Check == "" {
		repeated += "; without --check, their effects are not verified"
	}
	figure := func(label string, n int, detail string, bad bool) report.Figure {
		return report.Figure{Label: label, Value: strconv.Itoa(n), Detail: detail, Bad: bad && n > 0}
	}
	return []report.Figure{
		figure("jobs acknowledged", found.Acknowledged, fmt.Sprintf("%d of them lost", len(found.Lost)), len(found.Lost) > 0),
		figure("jobs failed", len(found.Failed), "not counting child jobs", !r.App.AllowFailed),
		figure("jobs unfinished", len(found.Unfinished), "when the run ended", !r.App.AllowUnfinished),
		figure("tasks repeated", lost+released, repeated, false),
	}
}
