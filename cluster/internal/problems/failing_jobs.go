package problems

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/fanfold/fanfold/cluster/internal/humanize"
	"github.com/fanfold/fanfold/cluster/internal/metrichistory"
	"github.com/fanfold/fanfold/dag/wording"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// A job can fail without a failed attempt, as when it times out while it waits for a signal. So the
// jobs of each workflow are divided into episodes too.
//
// A failed child job does not count unless it is detached: its parent either handles the failure, or
// fails and counts as one job. Nor do canceled jobs, compensations, and a job that fails again after
// a retry.

// jobRule reports 5 failed jobs of 5, 8 of 20, or 24 of 100. Its share is twice that of taskRule,
// which a workflow with a steady 5% of failures would reach by chance every few thousand jobs. Its
// failures may lie far apart, because a workflow may have only a job an hour.
var jobRule = episodeRule{oneIn: 5, minExcess: 20, minQuiet: minQuiet, maxQuiet: 24 * time.Hour}

const (
	// One burst of failed jobs may be a batch of bad inputs, unless it has largeBurst of them, or
	// burstTimeouts that timed out, which no handler has judged.
	largeBurst    = 50
	burstTimeouts = 5
)

// jobsOf returns the timeline of a workflow's jobs, which may be empty.
func (f *Facts) jobsOf(workflow string) []metrichistory.Interval {
	for _, line := range f.Workflows {
		if line.Task == workflow {
			return line.Intervals
		}
	}
	return nil
}

// failingWorkflows finds the workflows of which a large share of the jobs fails.
func (f *Facts) failingWorkflows() (all []found) {
	failed := map[string]uint64{}
	for i := range f.Workflows {
		line := &f.Workflows[i]
		e := lastEpisode(line, jobRule)
		if e != nil && !f.lasts(line.Intervals[e.last].EndMS, endedFor) {
			all = append(all, found{f.failingJobs(line, e), line.Task})
			failed[line.Task] = e.within.failed
		}
	}
	slices.SortStableFunc(all, func(a, b found) int { return cmp.Compare(failed[b.name], failed[a.name]) })
	return all
}

func (f *Facts) failingJobs(line *metrichistory.Timeline, e *episode) *apiv1.Problem {
	name := line.Task
	p := &apiv1.Problem{
		SinceMs: line.Intervals[e.first].StartMS, Command: f.command("dead", "groups", "--workflow", name),
	}
	counts := func(a attempts) string { return humanize.Count(a.failed) + " of " + humanize.Plural(a.total(), "job") }
	dead := slices.IndexFunc(f.Dead, func(w *fsm.DeadWorkflow) bool { return w.Newest.Workflow == name })
	// A short retention also leaves no dead job, but then the failures continue.
	cleared := dead < 0 && !f.MoreDead && f.lasts(line.Intervals[e.last].EndMS, stalledAfter)
	if cleared || e.endedBy(line, f.NowMS) {
		p.Title = "Jobs of workflow " + name + " were failing"
		p.EndedMs = line.Intervals[e.last].EndMS
		p.Evidence = fmt.Sprintf("%s failed within %s. It ended %s ago.",
			counts(e.within), humanize.Millis(p.EndedMs-p.SinceMs), f.age(p.EndedMs))
		return p
	}
	p.Severe = f.lasts(p.SinceMs, stalledAfter) && !e.fewBadInputs(line) && !e.stragglers(line)
	p.Title = "Jobs of workflow " + name + " are failing"
	p.Evidence = fmt.Sprintf("%s failed in the last %s.", counts(e.within.plus(e.after)), f.age(p.SinceMs))
	p.Advice = "Read the errors, fix their cause, and retry the jobs."
	if dead >= 0 && f.mostlyRepaired(line, e, f.Dead[dead]) {
		p.Severe = false
		p.Evidence += " Most of them are no longer in the dead-letter queue."
	}
	if dead >= 0 {
		newest := f.Dead[dead].Newest
		p.Job = newest.ID.String()
		p.Evidence += " The latest error: " + wording.Message(newest.ErrorType, newest.Message)
	}
	return p
}

// mostlyRepaired reports whether most jobs of the episode have been retried, replaced or discarded.
// A short retention removes jobs too, so the last minutes must not be bad enough by themselves.
func (f *Facts) mostlyRepaired(line *metrichistory.Timeline, e *episode, w *fsm.DeadWorkflow) bool {
	left := w.Children // their times are not known
	for _, ms := range w.DiedMS {
		if ms >= line.Intervals[e.first].StartMS {
			left++
		}
	}
	var recent attempts
	for _, in := range line.Intervals[e.first:] {
		if !f.lasts(in.EndMS, stalledAfter) {
			recent = recent.plus(attemptsIn(in))
		}
	}
	continues := recent.excessOver(jobRule.oneIn) >= jobRule.minExcess
	return 2*left < e.within.failed && left < manyFailures && !continues && !f.MoreDead
}

// fewBadInputs reports whether the episode may be no more than one small batch of bad inputs.
func (e *episode) fewBadInputs(line *metrichistory.Timeline) bool {
	var timeouts uint64
	for _, in := range line.Intervals[e.first : e.last+1] {
		timeouts += in.Expired
	}
	first, last := e.strong(line)
	brief := line.Intervals[last].StartMS-line.Intervals[first].EndMS < stalledAfter.Milliseconds()
	return brief && e.within.failed < largeBurst && timeouts < burstTimeouts
}

// stragglers reports whether the failed jobs are at most a tenth of those that were submitted with
// them. Failing can take much longer than succeeding: when 10 of 1,000 approvals time out on the next
// day, no other job ends beside them.
func (e *episode) stragglers(line *metrichistory.Timeline) bool {
	latest := line.Intervals[e.last]
	failedLifeMS := int64(latest.RunMS / max(latest.Failed, 1))
	fromMS := line.Intervals[e.first].StartMS - failedLifeMS
	untilMS := latest.EndMS - failedLifeMS
	all := e.within
	for _, in := range line.Intervals[:e.first] {
		lifeMS := int64(in.SucceededLifeMS / max(in.Succeeded, 1))
		if in.EndMS-lifeMS > fromMS && in.StartMS-lifeMS < untilMS {
			all.succeeded += in.Succeeded
		}
	}
	return all.excess() <= 0
}
