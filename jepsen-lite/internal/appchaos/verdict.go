package appchaos

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/jepsen-lite/internal/appfault"
	"github.com/fanfold/fanfold/jepsen-lite/internal/committedlog"
	"github.com/fanfold/fanfold/jepsen-lite/internal/coverage"
	"github.com/fanfold/fanfold/jepsen-lite/internal/diagnosis"
	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
	"github.com/fanfold/fanfold/jepsen-lite/internal/report"
	"github.com/fanfold/fanfold/jepsen-lite/internal/stepfault"
	"github.com/fanfold/fanfold/jepsen-lite/internal/timeseries"
)

// judge sets the verdict on the user's application, and writes the HTML report.
func (r *run) judge(replay *committedlog.Ledger) error {
	e := &r.evidence
	e.Ledger, e.Start, e.Load = replay, r.start, r.report.Duration
	injector := stepfault.NewInjector(r.aimDir())
	drains, refused := r.aimDir().Drains()
	r.undrainable = refused
	r.covered = coverage.Count(replay.Entries, coverage.Aimed{
		Spares:    func(t fsm.TaskRef) bool { return injector.Spares(replay.Machine, t) },
		Evictions: r.aimDir().Evictions(),
		Kills:     r.killer.kills,
		Drains:    drains,
		Stops:     r.stops(),
	})
	r.obstacles = r.aimDir().Obstacles()
	r.observeFreezes()
	book, err := r.book(replay)
	if err != nil {
		return err
	}
	run := &report.Run{
		Title: "Chaos test of " + r.App.Worker, Nodes: len(r.site.Nodes), Workers: r.App.Workers, LogStore: "wal", Seed: r.Seed,
		Seconds: e.Load.Seconds(), Again: r.App.Again, Faults: r.allFaults(), Verdicts: r.verdicts(), Jobs: r.figures(),
		Gaps: timeseries.Gaps(e.Ops, e.Faults, e.Load), Outage: timeseries.Outage(e.Ops, nil, e.Faults, e.Load),
		Leaders:    timeseries.Leaders(replay.Entries, e.Samples, r.start),
		Invalid:    r.whyInconclusive(timeseries.Completions(replay.Entries, r.start)),
		Coverage:   r.covered.Rows,
		Untested:   r.gaps(),
		Unfinished: r.report.Unfinished,
		Inspect:    r.App.Inspect,
		Histories:  book.Histories(),
		Nemeses:    r.App.Nemeses,
		Effective:  r.effectiveKinds(),
	}
	run.Story = r.explain(book, run.Verdicts)
	run.Shrink = r.shrinkCommand(run.Story)
	r.report.Verdict = run
	return report.Write(filepath.Join(r.Dir, "report.html"), *run, e)
}

// shrinkCommand returns "" if the application has not failed, or has done so without faults.
func (r *run) shrinkCommand(x *diagnosis.Explanation) string {
	if x == nil || r.App.Shrink == "" || r.kinds.IsNone() {
		return ""
	}
	// An event can suggest a kind that was not injected: a stall, for example, moves its job.
	suspects := slices.DeleteFunc(slices.Clone(x.Suspects), func(k appfault.Kind) bool { return !r.kinds.Has(k) })
	if len(suspects) == 0 {
		suspects = r.kinds.Kinds
	}
	if len(suspects) == 0 {
		return r.App.Shrink
	}
	// All are listed: a fault that most jobs meet ranks last, even when it is the cause.
	return r.App.Shrink + " --nemesis " + appfault.Join(suspects, ",")
}

// allFaults adds the aimed kills and the lost acknowledgments to the random faults of processes.
func (r *run) allFaults() []evidence.Fault {
	all := slices.Concat(r.evidence.Faults, r.killer.faults)
	for _, lost := range r.submissions.Lost {
		all = append(all, evidence.Fault{
			Nemesis: string(appfault.LostAck), Target: lost.Workflow,
			Begin: lost.Begin.Sub(r.start), End: lost.End.Sub(r.start),
			Effect: "job " + lost.Job + " was stored, and its acknowledgment withheld",
		})
	}
	for _, lost := range r.signals.Lost {
		all = append(all, evidence.Fault{
			Nemesis: string(appfault.LostSignalAck), Target: lost.Workflow,
			Begin: lost.Begin.Sub(r.start), End: lost.End.Sub(r.start),
			Effect: "the signal was stored, and its acknowledgment withheld",
		})
	}
	slices.SortStableFunc(all, func(a, b evidence.Fault) int { return cmp.Compare(a.Begin, b.Begin) })
	return all
}

func (r *run) verdicts() []evidence.Verdict {
	all, found := []evidence.Verdict{r.exits, r.checked}, &r.report
	add := func(id, rule, broken string, cases int, violations []string) {
		v := evidence.Verdict{ID: id, Rule: rule, Broken: broken, Count: cases}
		for _, text := range violations {
			v.Violate(text)
		}
		all = append(all, v)
	}
	add("S1", "no acknowledged job is lost", "acknowledged jobs were lost", found.Acknowledged, found.Lost)
	add("X1", "all nodes have the same log, and the state that a replay of it gives", "the nodes differ",
		len(r.site.Nodes), found.Divergences)
	add("L5", "no node exits by itself", "a node exited by itself", len(r.site.Nodes), found.Exits)
	if !r.App.AllowFailed {
		add("Y2", "no job fails", "jobs failed (if they are meant to, pass --allow-failed)",
			found.Acknowledged, found.Failed)
	}
	if !r.App.AllowUnfinished {
		add("Y3", "every job finishes after the faults",
			"jobs did not finish (see --settle and --allow-unfinished)", found.Acknowledged, found.Unfinished)
	}
	var holds []string
	for _, h := range r.covered.Holds {
		if !h.Nondeterministic {
			continue
		}
		text := fmt.Sprintf("job %s of %s was held at entry %d: %.600s", h.Job, h.Task, h.Entry, h.Reason)
		holds = append(holds, text)
	}
	if r.covered.Total(coverage.Held).Applies {
		add("Y5", "no job is held for nondeterminism", "jobs were held for nondeterminism",
			found.Acknowledged, holds)
	}
	return slices.DeleteFunc(all, func(v evidence.Verdict) bool { return v.Idle() })
}

func (r *run) figures() []report.Figure {
	found := &r.report
	var withheld []string
	for _, lost := range r.submissions.Lost {
		withheld = append(withheld, fmt.Sprintf("job %s of %s", lost.Job, lost.Workflow))
	}
	for _, lost := range r.signals.Lost {
		withheld = append(withheld, "signal "+lost.Workflow)
	}
	repeated := r.covered.Total(coverage.Repeated).Count
	figure := func(label string, n int, detail string, bad bool) report.Figure {
		return report.Figure{Label: label, Value: strconv.Itoa(n), Detail: detail, Bad: bad && n > 0}
	}
	return []report.Figure{
		figure("jobs acknowledged", found.Acknowledged, fmt.Sprintf("%d of them lost", len(found.Lost)), len(found.Lost) > 0),
		figure("jobs failed", len(found.Failed), "not counting child jobs or at-most-once interruptions",
			!r.App.AllowFailed),
		figure("jobs unfinished", len(found.Unfinished), "when the run ended", !r.App.AllowUnfinished),
		figure("tasks repeated", repeated, "ran again after a success, steps included", false),
		figure("acks withheld", len(withheld), strings.Join(withheld, ", "), false),
	}
}
