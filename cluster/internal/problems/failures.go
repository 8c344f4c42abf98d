package problems

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/fanfold/fanfold/cluster/internal/humanize"
	"github.com/fanfold/fanfold/cluster/internal/metrichistory"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// A total over the last ten minutes would say that a task is failing long after its repair, and
// could not tell which deploy came before the failures. So the timeline is divided into episodes.
// One begins with an interval in which over a tenth of the attempts fail. It ends when so many
// attempts succeed that failures at its rate would have shown.

const (
	// minExcess is the excess of an episode from which it is reported: 5 failures in 5 attempts, 10
	// in 50, or 15 in 100. Chance rarely takes a task with a few percent of failures that far.
	minExcess = 45
	// expectedFailures is how many failures must have stayed away for an episode to end. The chance
	// of that is under 1%.
	expectedFailures = 5
	// minQuiet is the shortest time that can end an episode, and maxQuiet ends it without successes.
	minQuiet = 10 * time.Second
	maxQuiet = 10 * time.Minute
	// deployLead is how long before a change a deploy can have caused it.
	deployLead = 10 * time.Minute
	// deployPrecision is the longest interval from which the order of a deploy and a change is judged.
	deployPrecision = 30 * time.Second
	// drainTime is how long the previous version may keep failing after its repair has arrived.
	drainTime = time.Minute
)

// episodeRule says how a timeline is divided into episodes.
type episodeRule struct {
	oneIn              int64 // an episode has more than one failure in so many
	minExcess          int64 // the excessOver(oneIn) from which it is reported
	minQuiet, maxQuiet time.Duration
}

// taskRule finds the episodes of a task's attempts.
var taskRule = episodeRule{oneIn: 10, minExcess: minExcess, minQuiet: minQuiet, maxQuiet: maxQuiet}

// attempts counts finished attempts.
type attempts struct{ failed, succeeded uint64 }

func attemptsIn(intervals ...metrichistory.Interval) (a attempts) {
	for _, in := range intervals {
		a = a.plus(attempts{in.Failed, in.Succeeded})
	}
	return a
}

func (a attempts) plus(b attempts) attempts {
	return attempts{a.failed + b.failed, a.succeeded + b.succeeded}
}

func (a attempts) total() uint64 { return a.failed + a.succeeded }

// excess is ten times the number of failures beyond a tenth of the attempts.
func (a attempts) excess() int64 { return a.excessOver(10) }

// excessOver is n times the number of failures beyond one in n attempts.
func (a attempts) excessOver(n int64) int64 { return (n-1)*int64(a.failed) - int64(a.succeeded) }

func (a attempts) rate() float64 { return float64(a.failed) / float64(max(a.total(), 1)) }

// refutedBy reports whether a number of successes shows that the failure rate of a no longer holds.
func (a attempts) refutedBy(successes uint64) bool {
	return float64(successes)*a.rate() >= expectedFailures
}

// episode is a run of failures in a timeline.
type episode struct {
	first, last int      // its first and last interval with too many failures
	within      attempts // from first to last
	after       attempts // since then
	rule        episodeRule
}

// endedBy reports whether the episode was over at a time.
func (e *episode) endedBy(line *metrichistory.Timeline, ms int64) bool {
	quiet := ms - line.Intervals[e.last].EndMS
	refuted := quiet >= e.rule.minQuiet.Milliseconds() && e.within.refutedBy(e.after.succeeded)
	return refuted || quiet >= e.rule.maxQuiet.Milliseconds()
}

// firstFailures counts the tasks that began to fail in the episode.
func (e *episode) firstFailures(line *metrichistory.Timeline) (tasks uint64) {
	for _, in := range line.Intervals[e.first : e.last+1] {
		tasks += in.Failed - min(in.Repeated, in.Failed)
	}
	return tasks
}

// severe reports whether the episode is more than a few bad inputs: it has many failures, or
// nothing but failures for long. The retries of one task, or of tasks that first failed earlier,
// say nothing about the share of work that fails; withRetrying judges those.
func (e *episode) severe(line *metrichistory.Timeline) bool {
	return e.firstFailures(line) > 1 && (e.within.failed >= manyFailures || e.onlyFails(line))
}

// retriesSucceed reports whether the failures of the episode's last minutes have cost little but
// time: most of those tasks have recovered, and at most a tenth of all are left failing or dead.
// Looking further back would let hours of harmless failures excuse a real outage.
func (e *episode) retriesSucceed(line *metrichistory.Timeline) bool {
	fromMS := line.Intervals[e.last].EndMS - stalledAfter.Milliseconds()
	var began, recovered, succeeded uint64
	for _, in := range line.Intervals[e.first:] {
		if in.EndMS > fromMS {
			began += in.Failed - min(in.Repeated, in.Failed)
			recovered += in.Recovered
			succeeded += in.Succeeded
		}
	}
	left := attempts{failed: began - min(recovered, began), succeeded: succeeded}
	return 2*recovered > began && left.excess() <= 0
}

// onlyFails reports whether the episode has had nothing but failures for long.
func (e *episode) onlyFails(line *metrichistory.Timeline) bool {
	var streak attempts
	for _, in := range slices.Backward(line.Intervals[e.first:]) {
		streak = streak.plus(attemptsIn(in))
		if streak.succeeded > 0 {
			break
		}
		if streak.excess() >= minExcess && line.Intervals[e.last].StartMS-in.EndMS >= stalledAfter.Milliseconds() {
			return true
		}
	}
	return false
}

// lastEpisode returns the latest episode that is worth reporting, or nil.
func lastEpisode(line *metrichistory.Timeline, rule episodeRule) (reported *episode) {
	var e *episode
	for i, in := range line.Intervals {
		a := attemptsIn(in)
		quiet := a.excessOver(rule.oneIn) <= 0
		switch {
		case quiet && e != nil:
			e.after = e.after.plus(a)
		case quiet:
		case e == nil, e.endedBy(line, in.StartMS), e != reported && e.within.plus(e.after).excessOver(rule.oneIn) <= 0:
			e = &episode{first: i, last: i, within: a, rule: rule}
		default:
			e.last, e.within, e.after = i, e.within.plus(e.after).plus(a), attempts{}
		}
		if e != nil && e.within.excessOver(rule.oneIn) >= rule.minExcess {
			reported = e
		}
	}
	return reported
}

// strong returns the first and last interval in which the failure rate is at least half that of the
// episode. The usual few failures just before or after it do not move those.
func (e *episode) strong(line *metrichistory.Timeline) (first, last int) {
	weak := func(i int) bool { return attemptsIn(line.Intervals[i]).rate() < e.within.rate()/2 }
	for first = e.first; first < e.last && weak(first); {
		first++
	}
	for last = e.last; last > first && weak(last); {
		last--
	}
	return first, last
}

// culprit returns the worker version with which the episode began, if there is one.
func (e *episode) culprit(line *metrichistory.Timeline) (metrichistory.Mark, bool) {
	first, _ := e.strong(line)
	onset := line.Intervals[first]
	v, ok := lastVersionBefore(line, onset.EndMS)
	if !ok || onset.EndMS-onset.StartMS > deployPrecision.Milliseconds() || onset.StartMS-v.AtMS > deployLead.Milliseconds() {
		return v, false
	}
	var healthy uint64 // successes after the deploy, and before the episode
	for _, in := range line.Intervals[:e.first] {
		if in.StartMS >= v.AtMS {
			healthy += in.Succeeded
		}
	}
	return v, !e.within.refutedBy(healthy)
}

// repair returns the worker version with which the episode ended, if there is one.
func (e *episode) repair(line *metrichistory.Timeline) (metrichistory.Mark, bool) {
	first, last := e.strong(line)
	i := slices.IndexFunc(line.Intervals[e.last+1:], func(in metrichistory.Interval) bool { return in.Succeeded > 0 })
	if i < 0 {
		return metrichistory.Mark{}, false
	}
	success := line.Intervals[e.last+1+i]
	v, ok := lastVersionBefore(line, success.EndMS)
	return v, ok && success.EndMS-success.StartMS <= deployPrecision.Milliseconds() &&
		v.AtMS >= line.Intervals[first].EndMS && v.AtMS >= line.Intervals[last].StartMS-drainTime.Milliseconds()
}

func lastVersionBefore(line *metrichistory.Timeline, ms int64) (metrichistory.Mark, bool) {
	for _, v := range slices.Backward(line.Versions) {
		if v.AtMS < ms {
			return v, true
		}
	}
	return metrichistory.Mark{}, false
}

func (f *Facts) failingTasks() (all []found) {
	failed := map[string]uint64{}
	for i := range f.Timelines {
		line := &f.Timelines[i]
		e := lastEpisode(line, taskRule)
		if line.Task != "" && e != nil && !f.lasts(line.Intervals[e.last].EndMS, endedFor) {
			all, failed[line.Task] = append(all, found{f.failing(line, e), line.Task}), e.within.failed
		}
	}
	all = f.withRetrying(all, failed)
	slices.SortStableFunc(all, func(a, b found) int {
		return cmp.Or(byUrgency(a.Problem, b.Problem), cmp.Compare(failed[b.name], failed[a.name]))
	})
	return all
}

func (f *Facts) failing(line *metrichistory.Timeline, e *episode) *apiv1.Problem {
	p := &apiv1.Problem{Task: line.Task, SinceMs: line.Intervals[e.first].StartMS, Command: f.command("job", "list", "--task", line.Task, "--state", "FAILURE")}
	began, advice := "", "Read the errors, and fix their cause."
	if v, ok := e.culprit(line); ok {
		p.SinceMs = max(p.SinceMs, v.AtMS)
		began, advice = " It began when worker version "+v.Name+" arrived.", "Read the errors, and consider rolling back version "+v.Name+"."
	}
	counts := func(a attempts) string {
		return humanize.Count(a.failed) + " of " + humanize.Plural(a.total(), "attempt")
	}
	if !e.endedBy(line, f.NowMS) {
		bad := f.badInputs(line.Task)
		explained := bad > 0 && e.firstFailures(line) < bad+expectedFailures
		harmless := e.retriesSucceed(line) && !e.onlyFails(line)
		p.Severe = e.severe(line) && !explained && !harmless
		p.Title = "Task " + line.Task + " is failing"
		p.Advice = advice
		p.Evidence = fmt.Sprintf("%s failed in the last %s.%s", counts(e.within.plus(e.after)), f.age(p.SinceMs), began)
		if harmless {
			p.Evidence += " Most tasks succeed when they are retried."
		}
		return p
	}
	p.Title, p.EndedMs = "Task "+line.Task+" was failing", line.Intervals[e.last].EndMS
	p.Evidence = fmt.Sprintf("%s failed within %s.%s It ended %s ago", counts(e.within), humanize.Millis(p.EndedMs-p.SinceMs), began, f.age(p.EndedMs))
	if v, ok := e.repair(line); ok {
		p.Evidence += ", when worker version " + v.Name + " arrived"
	} else if e.after.succeeded == 0 {
		p.Evidence += ", but no attempt has succeeded since"
	}
	p.Evidence += "."
	return p
}
