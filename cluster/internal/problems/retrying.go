package problems

import (
	"fmt"
	"slices"

	"github.com/fanfold/fanfold/cluster/internal/humanize"
	"github.com/fanfold/fanfold/cluster/internal/metrichistory"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

const (
	// minRetryFailures is the number of failed attempts from which a task that retries is a
	// problem.
	minRetryFailures = 5
	// minStuckTasks is how many retries are a problem after fewer failures, if nothing succeeds.
	minStuckTasks = 5
)

// retriesByTask merges the queues of each task that retries.
func (f *Facts) retriesByTask() (all []fsm.RouteCensus) {
	positions := map[string]int{}
	for _, r := range f.Census {
		i, seen := positions[r.Task]
		switch {
		case r.MostFailed.Times == 0:
		case !seen:
			positions[r.Task] = len(all)
			all = append(all, *r)
		default:
			sum := all[i].Retrying + r.Retrying
			if r.MostFailed.Times > all[i].MostFailed.Times {
				all[i] = *r
			}
			all[i].Retrying = sum
		}
	}
	return all
}

// withRetrying corrects what the rates of failures say. A backoff can last hours, in which no
// attempt fails although nothing was repaired. failed has the failures of each problem in all.
func (f *Facts) withRetrying(all []found, failed map[string]uint64) []found {
	for _, r := range f.retriesByTask() {
		persists := r.MostFailed.Times >= minRetryFailures || f.allBackOff(&r)
		i := slices.IndexFunc(all, func(p found) bool { return p.name == r.Task })
		var p *apiv1.Problem
		switch {
		case i >= 0 && all[i].EndedMs == 0:
			p = all[i].Problem
			p.Severe = p.Severe || (persists && f.retriesAreSevere(&r))
			if 2*max(r.Retrying, 1)*uint64(r.MostFailed.Times) < failed[r.Task] {
				continue // most failures are of other tasks, which may have other errors
			}
		case !persists:
			continue
		case i >= 0:
			p = f.keepsRetrying(&r)
			all[i].Problem = p
		default:
			p = f.keepsRetrying(&r)
			all = append(all, found{p, r.Task})
		}
		if r.CommonError != "" {
			p.Evidence += " The most common error of those that retry: " + r.CommonError
		}
		p.Command = f.command("job", "list", "--task", r.Task, "--state", "RETRY")
		// Earlier backoffs are too short to be worth ending. The error group leaves out jobs that
		// snooze.
		if persists && f.HasBulk && r.CommonFingerprint != 0 {
			p.Advice += " Once the task works, you can end the backoff of the jobs with this error."
			p.Command = f.command("bulk", "retry-now", "--task", r.Task, "--state", "RETRY",
				"--fingerprint", fmt.Sprintf("%016x", r.CommonFingerprint))
		}
	}
	return all
}

func (f *Facts) keepsRetrying(r *fsm.RouteCensus) *apiv1.Problem {
	t := r.MostFailed
	next := "is running"
	if t.DueMS != 0 {
		next = "is in " + humanize.Millis(max(0, t.DueMS-f.NowMS))
	}
	p := about(&apiv1.Problem{
		Severe: f.retriesAreSevere(r), Title: "Task " + r.Task + " is failing", Task: r.Task, SinceMs: t.FirstMS,
		Evidence: fmt.Sprintf("It keeps retrying in %s. In job %s it has failed %s, and the next attempt %s.",
			humanize.Plural(max(r.Retrying, 1), "case"), t.Job, humanize.Plural(uint64(t.Times), "time"), next),
		Advice: "Fix the cause, or cancel the jobs after a dry run.",
	}, t.Subject)
	if f.outageHasEnded(r) {
		p.Severe = false
		p.Title = "Task " + r.Task + " still backs off after an outage"
		p.Advice = "Its latest attempts have succeeded."
	}
	return p
}

// retriesAreSevere reports whether the tasks that keep retrying are a large share of their name's
// work: over a tenth, compared with the successes between the first and the latest failure of the
// task that has failed most. A lone retry is severe only after hungAfter without such a success.
func (f *Facts) retriesAreSevere(r *fsm.RouteCensus) bool {
	if f.badInputs(r.Task) > 0 {
		return false
	}
	t := r.MostFailed
	succeeded := f.successesBeside(r.Task, t.FirstMS, t.LastMS)
	if r.Retrying <= 1 { // at low traffic, the next success takes a while
		return succeeded == 0 && f.lasts(t.FirstMS, hungAfter)
	}
	return attempts{failed: r.Retrying, succeeded: succeeded}.excess() > 0 || f.allBackOff(r)
}

// outageHasEnded reports whether the task with the most failures had them in an outage, after which
// others have succeeded. If it fails once more, it has a cause of its own.
func (f *Facts) outageHasEnded(r *fsm.RouteCensus) bool {
	t := r.MostFailed
	var failed, succeededDuring, succeededAfter uint64
	for _, in := range f.intervals(metrichistory.Key{Task: r.Task}) {
		switch {
		case in.StartMS > t.LastMS:
			succeededAfter += in.Succeeded
		case in.StartMS > t.FirstMS && in.EndMS <= t.LastMS:
			succeededDuring += in.Succeeded
			failed += in.Failed
		case in.EndMS > t.FirstMS: // its successes may lie outside the outage
			failed += in.Failed
		}
	}
	othersFailed := failed > uint64(t.Times)
	return othersFailed && succeededDuring == 0 && succeededAfter >= expectedFailures && !f.allBackOff(r)
}

// allBackOff reports whether several tasks have long been retrying, and no success has followed the
// latest failure. With a long backoff, none of them would reach minRetryFailures for hours.
func (f *Facts) allBackOff(r *fsm.RouteCensus) bool {
	failedMS := r.MostFailed.LastMS
	succeededMS := f.Succeeded[r.Task] // exact, but lost in a restart
	for _, in := range f.intervals(metrichistory.Key{Task: r.Task}) {
		if in.Failed > 0 {
			failedMS = max(failedMS, in.StartMS)
		}
		if in.Succeeded > 0 {
			succeededMS = max(succeededMS, in.StartMS)
		}
	}
	return r.Retrying >= minStuckTasks && succeededMS < failedMS && f.lasts(r.MostFailed.FirstMS, stalledAfter) &&
		f.NowMS-succeededMS >= stalledAfter.Milliseconds()
}
