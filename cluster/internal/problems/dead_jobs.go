package problems

import (
	"fmt"
	"sort"
	"time"

	"github.com/fanfold/fanfold/cluster/internal/humanize"
	"github.com/fanfold/fanfold/cluster/internal/metrichistory"
	"github.com/fanfold/fanfold/dag/wording"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// manyDead is the number of a workflow's dead jobs that is severe even if they died far apart.
const manyDead = 1000

// deadJobs reports each workflow that has dead jobs, for as long as it has them.
func (f *Facts) deadJobs() (all []found) {
	for _, w := range f.Dead {
		name := w.Newest.Workflow
		count := humanize.Plural(w.Jobs, "failed job")
		if f.MoreDead {
			count = "at least " + count
		}
		burst := w.WorstHour >= manyFailures && f.diedInBurst(w)
		p := &apiv1.Problem{
			Severe: burst || w.TopLevel >= manyDead,
			Title:  "Workflow " + name + " has " + count, Job: w.Newest.ID.String(), SinceMs: w.FirstMS,
			Evidence: fmt.Sprintf("The latest error, %s ago: %s",
				f.age(w.Newest.FinishedMS), wording.Message(w.Newest.ErrorType, w.Newest.Message)),
			Advice:  "Retry or delete them by error, before their retention ends.",
			Command: f.command("dead", "groups", "--workflow", name),
		}
		if w.Children > 0 {
			p.Advice = "Retry a child job through its top-level job. If its parent has handled the failure, leave it."
		} else if w.OneError && !f.MoreDead { // or one retry would also repeat jobs that failed for another reason
			p.Advice = "Fix the cause and retry them before their retention ends, or delete them."
			p.Command = f.command("bulk", "retry", "--workflow", name)
		}
		all = append(all, found{p, name})
	}
	return all
}

// diedInBurst reports whether some manyFailures consecutive dead jobs of a workflow are over a tenth
// of its jobs that ended in that time. A busy shop's declined cards are not.
func (f *Facts) diedInBurst(w *fsm.DeadWorkflow) bool {
	intervals := f.jobsOf(w.Newest.Workflow)
	for i := 0; i+manyFailures <= len(w.DiedMS); i++ {
		succeeded := f.successesBetween(intervals, w.DiedMS[i+manyFailures-1], w.DiedMS[i])
		if (attempts{failed: manyFailures, succeeded: succeeded}).excess() > 0 {
			return true
		}
	}
	return false
}

// successesBetween estimates the successes between two times. An interval grows longer with its age,
// and must not lend all of its successes to a short outage, or that alert would clear by itself.
func (f *Facts) successesBetween(intervals []metrichistory.Interval, fromMS, untilMS int64) uint64 {
	succeeded := f.unrecordedSuccesses(intervals, fromMS, untilMS)
	first := sort.Search(len(intervals), func(i int) bool { return intervals[i].EndMS > fromMS })
	for _, in := range intervals[first:] {
		if in.StartMS > untilMS {
			break
		}
		overlapMS := max(min(in.EndMS, untilMS)-max(in.StartMS, fromMS), fsm.SampleMS)
		succeeded += float64(in.Succeeded) * min(1, float64(overlapMS)/float64(max(in.ActiveMS, 1)))
	}
	return uint64(succeeded)
}

// unrecordedSuccesses estimates the successes between two times that precede the history, as after
// an upgrade or on a new node. Until the node has seen an hour, it assumes none.
func (f *Facts) unrecordedSuccesses(intervals []metrichistory.Interval, fromMS, untilMS int64) float64 {
	if len(intervals) == 0 || fromMS >= intervals[0].StartMS || !f.lasts(intervals[0].StartMS, time.Hour) {
		return 0
	}
	recordedMS := intervals[0].StartMS
	perMS := float64(attemptsIn(intervals...).succeeded) / float64(f.NowMS-recordedMS)
	return perMS * float64(min(untilMS, recordedMS)-fromMS)
}
