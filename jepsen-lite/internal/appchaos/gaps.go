package appchaos

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/internal/appfault"
	"github.com/fanfold/fanfold/jepsen-lite/internal/coverage"
	"github.com/fanfold/fanfold/jepsen-lite/internal/diagnosis"
	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
	"github.com/fanfold/fanfold/jepsen-lite/internal/stepfault"
)

// maxNames limits the list of one gap. The coverage table has all names.
const maxNames = 4

// whyInconclusive returns a reason if none of the application's work has met a fault.
func (r *run) whyInconclusive(completions []time.Duration) []string {
	const advice = ": use a --load command that keeps submitting jobs"
	faults := r.evidence.Faults
	afterFirstFault := func(at time.Duration) bool { return at > faults[0].Begin }
	// An application may consist of schedules, but they do not stand in for a load that is broken.
	idleLoad := r.App.Load != "" && !r.covered.Requested && len(r.covered.Missed(coverage.Ran)) > 0
	repeated := r.covered.Total(coverage.Repeated)
	disturbed := repeated.Count + r.covered.Total(coverage.Stalled).Count
	if !repeated.Applies { // all tasks run at most once
		disturbed += len(r.interrupted) + len(r.submissions.Lost)
	}
	switch {
	case len(faults) == 0 && !r.kinds.Only:
		return []string{"no fault was injected: increase --time"}
	case idleLoad:
		return []string{"the load submitted no job to the cluster in FANFOLD_ADDR" + advice}
	case len(completions) == 0 && r.covered.Total(coverage.Ran).Count > 0:
		return []string{"tasks ran, but none succeeded: see the workers' logs"}
	case len(faults) > 0 && !slices.ContainsFunc(completions, afterFirstFault):
		return []string{"no task finished after the first fault" + advice}
	case len(completions) == 0:
		return []string{"no task finished" + advice}
	case !r.kinds.Only && disturbed == 0:
		return []string{"no task was repeated or stalled" + advice}
	case len(r.kinds.Kinds) > 0 && len(r.effectiveKinds()) == 0:
		return []string{"no fault of --nemesis took effect"}
	}
	return nil
}

// effectiveKinds returns the selected kinds of fault that have taken effect.
func (r *run) effectiveKinds() (kinds []appfault.Kind) {
	for _, info := range appfault.All {
		if r.kinds.Has(info.Kind) && r.tookEffect(info.Kind) {
			kinds = append(kinds, info.Kind)
		}
	}
	return kinds
}

func (r *run) tookEffect(kind appfault.Kind) bool {
	for _, c := range aimedColumns {
		if c.kind == kind && r.covered.Total(c.column).Count > 0 {
			return true
		}
	}
	happened := func(kind diagnosis.Kind) bool {
		return slices.ContainsFunc(r.covered.Events, func(e diagnosis.Event) bool { return e.Kind == kind })
	}
	switch kind {
	case appfault.Stall: // the column has only the late ones
		return happened(diagnosis.Overlap)
	case appfault.Interruption:
		return happened(diagnosis.Interruption)
	case appfault.Kill:
		return r.covered.Total(coverage.Killed).Count > 0
	case appfault.LostAck:
		return len(r.submissions.Lost) > 0
	case appfault.LostSignalAck:
		return len(r.signals.Lost) > 0
	}
	return slices.ContainsFunc(r.evidence.Faults, func(f evidence.Fault) bool {
		return f.Nemesis == string(kind) && (kind != appfault.FreezeWorker || f.Effect != "")
	})
}

// aimedColumns has the faults whose gaps are the rows that they have missed.
var aimedColumns = []struct {
	kind   appfault.Kind
	column coverage.Column
	gap    string
}{
	{appfault.Repeat, coverage.Repeated, "never repeated"},
	{appfault.Move, coverage.Moved, "never moved"},
	{appfault.Stall, coverage.Stalled, "never stalled"},
	{appfault.Drain, coverage.Drained, "never drained"},
	{appfault.KillAfterSuccess, coverage.KilledAfter, "never killed just after a success"},
}

// gaps lists what the run has not tested.
func (r *run) gaps() []string {
	var all gapList
	if r.endedEarly {
		all.add("the run ended early, after %v of %v", r.report.Duration.Round(time.Second), r.App.Time)
	}
	if r.loadGaveUp {
		all.add("the load exited on a lost acknowledgment (see load.log)")
	}
	if r.App.Check == "" {
		all.add("no --check verified the effects")
	}
	if leftOut := r.kinds.LeftOut(); len(leftOut) > 0 {
		all.add("left out by --nemesis: %s", appfault.Join(leftOut, ", "))
	}
	all.addNames("never ran", r.covered.Missed(coverage.Ran))
	r.addAimedGaps(&all)
	r.addRowGaps(&all)
	all.addNames("departed from a journal, for which durable.Define would hold the job", r.covered.Departed)
	if r.kinds.Has(appfault.LostAck) {
		r.addSubmissionGaps(&all)
	}
	if r.kinds.Has(appfault.LostSignalAck) {
		r.addSignalGaps(&all)
	}
	r.addFaultGaps(&all)
	return all
}

// addAimedGaps names the steps that a selected fault has missed.
func (r *run) addAimedGaps(all *gapList) {
	for _, c := range aimedColumns {
		gap := c.gap
		if c.kind == appfault.Drain && r.undrainable {
			gap += " (only workers of the Go SDK from 0.9 can be)"
		}
		if r.kinds.Has(c.kind) {
			all.addNames(gap, r.covered.Missed(c.column))
		}
	}
	if r.kinds.Has(appfault.Kill) {
		r.addKillGaps(all)
	}
}

// addKillGaps names the steps that were not killed, by the reason.
func (r *run) addKillGaps(all *gapList) {
	names := map[stepfault.Obstacle][]string{}
	for _, row := range r.covered.Rows {
		if row.Killed.Missed() {
			obstacle := r.obstacles[[2]string{row.Task, row.Step}]
			names[obstacle] = append(names[obstacle], row.Name())
		}
	}
	all.addNames("never killed in the middle", names[""])
	all.addNames("too short to be killed in the middle", names[stepfault.TooShort])
	all.addNames("not killed, because a crash could have failed a job", names[stepfault.Unsafe])
}

// addRowGaps names what the aimed faults spare, and the holds that do not fail the run.
func (r *run) addRowGaps(all *gapList) {
	var once, exclusive, held, failing []string
	for _, row := range r.covered.Rows {
		switch {
		case row.Ran.Count == 0:
		case !row.Succeeded:
			failing = append(failing, row.Name())
		case !row.Repeated.Applies:
			once = append(once, row.Task)
		case !row.Stalled.Applies:
			exclusive = append(exclusive, row.Task)
		}
	}
	for _, h := range r.covered.Holds {
		if !h.Nondeterministic && !slices.Contains(held, h.Task) {
			held = append(held, h.Task)
		}
	}
	all.addNames("never succeeded", failing)
	all.addNames("held for a panic", held)
	all.addNames("at most once, so no aimed faults", slices.Compact(once))
	all.addNames("at-most-once jobs that failed because their worker was stopped", r.interrupted)
	all.addNames("must not overlap, so not stalled", slices.Compact(exclusive))
	if r.App.Workers == 1 {
		all.add("one worker leaves nowhere to move a job")
	}
}

func (r *run) addSubmissionGaps(all *gapList) {
	lost := r.submissions.Lost
	if len(lost) == 0 {
		if r.report.Acknowledged > 0 {
			all.add("no acknowledgment was lost (that needs a submission after a third of --time " +
				"that cannot be from a running task)")
		}
		return
	}
	untested := slices.DeleteFunc(slices.Clone(r.submissions.External), r.submissions.HasLost)
	all.addNames("never lost an acknowledgment", untested)
	all.addNames("submitted without a job key, and never timed out (try a 5s deadline)", r.submissions.Outwaited)
	if length := lost[0].End.Sub(lost[0].Begin); length < stepfault.MaxWithheld {
		all.add("acknowledgments were withheld for only %.1fs", length.Seconds())
	}
}

func (r *run) addSignalGaps(all *gapList) {
	if len(r.signals.Lost) == 0 {
		if r.covered.Signaled {
			all.add("no answer to a signal was lost (that needs one after a third of --time, and a moment " +
				"at which no running task can have sent it)")
		}
		return
	}
	untested := slices.DeleteFunc(slices.Clone(r.signals.External), r.signals.HasLost)
	all.addNames("signals that never lost an answer", untested)
	all.addNames("signals without a key that never timed out (try a 5s deadline)", r.signals.Outwaited)
	all.addNames("jobs that still await signals after a lost answer", r.unsignaled)
}

func (r *run) addFaultGaps(all *gapList) {
	lastRun := r.covered.LastUnscheduled
	if lastRun.IsZero() {
		lastRun = r.covered.LastScheduled
	}
	faults := r.evidence.Faults
	idle := 0
	for _, f := range faults {
		if r.start.Add(f.Begin).After(lastRun) {
			idle++
		}
	}
	if idle > 1 { // the last one may begin just as the load is stopped
		all.add("%d of %d process faults came after the work had ended", idle, len(faults))
	}
	var missed []string
	// The faults of nodes test Fanfold, so they count only if the user has asked for them.
	for _, info := range appfault.All {
		ofWorkers := slices.Contains([]string{killFault, deployFault, freezeFault}, string(info.Kind))
		matters := ofWorkers || (info.OfNodes && r.kinds.Only)
		if matters && r.kinds.Has(info.Kind) && !r.tookEffect(info.Kind) {
			missed = append(missed, string(info.Kind))
		}
	}
	all.addNames("not reached, or too short to take effect", missed)
}

type gapList []string

func (g *gapList) add(format string, args ...any) { *g = append(*g, fmt.Sprintf(format, args...)) }

func (g *gapList) addNames(what string, names []string) {
	if len(names) > maxNames {
		g.add("%s: %s and %d more", what, strings.Join(names[:maxNames], ", "), len(names)-maxNames)
	} else if len(names) > 0 {
		g.add("%s: %s", what, strings.Join(names, ", "))
	}
}
