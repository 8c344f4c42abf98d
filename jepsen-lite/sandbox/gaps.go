package sandbox

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/evidence"
	"github.com/fanfold/fanfold/jepsen-lite/internal/aim"
	"github.com/fanfold/fanfold/jepsen-lite/internal/coverage"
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
	case len(faults) == 0:
		return []string{"no fault was injected: increase --time"}
	case idleLoad:
		return []string{"the load submitted no job to the cluster in FANFOLD_ADDR" + advice}
	case len(completions) == 0 && r.covered.Total(coverage.Ran).Count > 0:
		return []string{"tasks ran, but none succeeded: see the workers' logs"}
	case !slices.ContainsFunc(completions, afterFirstFault):
		return []string{"no task finished after the first fault" + advice}
	case disturbed == 0:
		return []string{"no task was repeated or stalled" + advice}
	}
	return nil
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
	for _, column := range []coverage.Column{coverage.Ran, coverage.Repeated, coverage.Moved, coverage.Stalled} {
		all.addNames("never "+column.Name, r.covered.Missed(column))
	}
	r.addKillGaps(&all)
	r.addRowGaps(&all)
	all.addNames("departed from a journal, for which durable.Define would hold the job", r.covered.Departed)
	r.addSubmissionGaps(&all)
	r.addFaultGaps(&all)
	return all
}

// addKillGaps names the steps that were not killed, by the reason.
func (r *run) addKillGaps(all *gapList) {
	names := map[aim.Obstacle][]string{}
	for _, row := range r.covered.Rows {
		if row.Killed.Missed() {
			obstacle := r.obstacles[[2]string{row.Task, row.Step}]
			names[obstacle] = append(names[obstacle], row.Name())
		}
	}
	all.addNames("never killed in the middle", names[""])
	all.addNames("too short to be killed in the middle", names[aim.TooShort])
	all.addNames("not killed, because a crash could have failed a job", names[aim.Unsafe])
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
	if length := lost[0].End.Sub(lost[0].Begin); length < aim.MaxWithheld {
		all.add("acknowledgments were withheld for only %.1fs", length.Seconds())
	}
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
	for _, kind := range []string{killFault, deployFault, freezeFault} { // those of nodes test Fanfold
		tookEffect := func(f evidence.Fault) bool {
			return f.Nemesis == kind && (f.Nemesis != freezeFault || f.Effect != "")
		}
		if !slices.ContainsFunc(faults, tookEffect) {
			missed = append(missed, kind)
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
