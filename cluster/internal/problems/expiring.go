package problems

import (
	"fmt"
	"slices"

	"github.com/fanfold/fanfold/cluster/internal/humanize"
	"github.com/fanfold/fanfold/cluster/internal/metrichistory"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// expiringTasks finds the episodes of a task in which expired jobs count as failures. Such a job
// has no attempt, and leaves no backlog, so nothing else shows that its work is lost.
func (f *Facts) expiringTasks() (all []found) {
	for _, line := range f.Timelines {
		expires := slices.ContainsFunc(line.Intervals, func(in metrichistory.Interval) bool { return in.Expired > 0 })
		if line.Task == "" || !expires {
			continue
		}
		line.Intervals = slices.Clone(line.Intervals)
		for i := range line.Intervals {
			line.Intervals[i].Failed += line.Intervals[i].Expired
		}
		if p := f.expiring(&line); p != nil {
			all = append(all, found{p, line.Task})
		}
	}
	return all
}

func (f *Facts) expiring(line *metrichistory.Timeline) *apiv1.Problem {
	// The few jobs of a burst that start in time succeed after the others have expired. That ends
	// nothing.
	rule := taskRule
	rule.minQuiet = stalledAfter
	e := lastEpisode(line, rule)
	if e == nil || f.lasts(line.Intervals[e.last].EndMS, endedFor) {
		return nil
	}
	var expired uint64
	for _, in := range line.Intervals[e.first : e.last+1] {
		expired += in.Expired
	}
	rest := attempts{failed: e.within.failed - expired, succeeded: e.within.succeeded}
	if rest.failed > expired && rest.excess() >= minExcess {
		return nil // failingTasks has it
	}
	p := &apiv1.Problem{
		Task: line.Task, SinceMs: line.Intervals[e.first].StartMS,
		Command: f.command("job", "list", "--task", line.Task, "--state", "CANCELED", "--text", "EXPIRED"),
	}
	endMS := line.Intervals[e.last].EndMS
	p.Evidence = fmt.Sprintf("%s missed the deadline to start within %s, while %s succeeded and %s failed.",
		humanize.Plural(expired, "job"), humanize.Millis(endMS-p.SinceMs),
		humanize.Plural(rest.succeeded, "attempt"), humanize.Count(rest.failed))
	wasUnserved := rest.total() == 0 && endMS-p.SinceMs >= stalledAfter.Milliseconds()
	servedAgain := wasUnserved && e.after.succeeded > 0
	if servedAgain || e.endedBy(line, f.NowMS) {
		p.Title = "Jobs of task " + line.Task + " were expiring"
		p.EndedMs = endMS
		return p
	}
	p.Severe = e.severe(line)
	p.Title = "Jobs of task " + line.Task + " are expiring"
	p.Advice = "Add workers or slots, or allow the jobs more time to start."
	return p
}
