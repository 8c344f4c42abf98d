package problems

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/cluster/internal/datanotices"
	"github.com/fanfold/fanfold/cluster/internal/humanize"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// recentRuns is how many runs a schedule remembers.
const recentRuns = 10

// noticedRun is what the map-reduces in a run of a schedule have noticed.
type noticedRun struct {
	fsm.TickView
	notices    int
	first      string
	skipped    uint64
	incomplete bool // it has map-reduces, and not all of its jobs were read
}

func newNoticedRun(tick fsm.TickView, family datanotices.Family) noticedRun {
	r := noticedRun{TickView: tick, incomplete: family.Incomplete && len(family.Jobs) > 0}
	for _, j := range family.Jobs {
		r.skipped += j.Skipped
		for _, n := range j.Notices {
			if !n.Accepted {
				r.notices++
				r.first = cmp.Or(r.first, n.Text)
			}
		}
	}
	return r
}

// recentNotices is what the runs that schedules remember can tell, within the limits of a request.
type recentNotices struct {
	runs      map[fsm.JobID]noticedRun // those that were read completely
	mapReduce map[string]bool          // schedules with a map-reduce in one of those runs
	search    map[string]bool          // schedules that may have other runs with notices
}

// readRecent takes the newest run of each schedule first, because the reader has a limit.
func (f *Facts) readRecent(v *fsm.View) recentNotices {
	r := recentNotices{runs: map[fsm.JobID]noticedRun{}, mapReduce: map[string]bool{}, search: map[string]bool{}}
	reader := datanotices.Reader{View: v}
	for age := range recentRuns {
		for _, s := range f.Schedules {
			if age >= len(s.Recent) || s.Recent[age].Job.IsZero() {
				continue
			}
			tick := s.Recent[age]
			family := reader.Family(tick.Job)
			if len(family.Jobs) > 0 {
				r.mapReduce[s.Set.GetName()] = true
			}
			if family.Incomplete {
				r.search[s.Set.GetName()] = true
			} else {
				r.runs[tick.Job] = newNoticedRun(tick, family)
			}
		}
	}
	if len(f.Schedules) == 0 || !f.hasMapReduces(v, r) {
		return recentNotices{}
	}
	for _, s := range f.Schedules {
		if mayHaveOlderRuns(v, s) {
			r.search[s.Set.GetName()] = true
		}
	}
	return r
}

// hasMapReduces spares other namespaces the search.
func (f *Facts) hasMapReduces(v *fsm.View, r recentNotices) bool {
	if len(r.mapReduce) > 0 {
		return true
	}
	tasks := slices.Collect(maps.Keys(v.Machine.LastSuccesses(f.Namespace)))
	return slices.ContainsFunc(tasks, datanotices.IsPlan)
}

// mayHaveOlderRuns is false once the oldest run that a schedule remembers has expired, as is usual
// for a daily one.
func mayHaveOlderRuns(v *fsm.View, s *fsm.ScheduleView) bool {
	if len(s.Recent) < recentRuns {
		return false
	}
	oldest := s.Recent[len(s.Recent)-1].Job
	return oldest.IsZero() || isRetained(v, oldest)
}

func isRetained(v *fsm.View, id fsm.JobID) bool {
	_, _, err := v.JobHead(id)
	return !errors.Is(err, fsm.ErrNotFound)
}

// readNotices examines the runs of f.Schedules.
func (f *Facts) readNotices(v *fsm.View) {
	f.noticed = map[string][]noticedRun{}
	f.unsearched = map[string]bool{}
	recent := f.readRecent(v)
	for _, s := range f.Schedules {
		name := s.Set.GetName()
		var runs []noticedRun
		for age, tick := range s.Recent {
			if run := recent.runs[tick.Job]; run.notices > 0 && !isSuperseded(v, tick, s.Recent[:age]) {
				runs = append(runs, run)
			}
		}
		if recent.search[name] {
			searched, err := f.SearchedRuns()
			f.unsearched[name] = err != nil && recent.mapReduce[name]
			for _, run := range searched[f.Namespace][name] {
				if _, isRead := recent.runs[run.Job]; !isRead && run.stillCounts(v, s) {
					runs = append(runs, run)
				}
			}
		}
		slices.SortStableFunc(runs, func(a, b noticedRun) int { return cmp.Compare(b.AtMS, a.AtMS) })
		f.noticed[name] = runs
	}
}

// stillCounts checks a run for what has happened since the search.
func (r noticedRun) stillCounts(v *fsm.View, s *fsm.ScheduleView) bool {
	later := s.Recent
	if age := slices.IndexFunc(later, func(t fsm.TickView) bool { return t.Job == r.Job }); age >= 0 {
		later = later[:age]
	}
	return isRetained(v, r.Job) && !isSuperseded(v, r.TickView, later)
}

// isSuperseded reports whether a later run for the same time is the same job, or has succeeded.
func isSuperseded(v *fsm.View, run fsm.TickView, later []fsm.TickView) bool {
	return slices.ContainsFunc(later, func(again fsm.TickView) bool {
		if again.TickMS != run.TickMS || again.Job == run.Job {
			return again.Job == run.Job
		}
		_, state, err := v.JobHead(again.Job)
		return err == nil && state == fsm.JobSuccess
	})
}

// dataNotices reports the notices of scheduled runs, which no client awaits. They are never severe,
// because a correct program can have them.
func (f *Facts) dataNotices() (all []found) {
	for _, s := range f.Schedules {
		name := s.Set.GetName()
		runs := slices.DeleteFunc(slices.Clone(f.noticed[name]), func(r noticedRun) bool { return r.notices == 0 })
		if len(runs) == 0 {
			all = append(all, f.unknownNotices(name)...)
			continue
		}
		newest := runs[0]
		evidence := fmt.Sprintf("Its job %s, of %s ago, has %s", newest.Job, f.age(newest.AtMS),
			humanize.Plural(uint64(newest.notices), "notice"))
		if newest.skipped > 0 {
			evidence += " and " + humanize.Plural(newest.skipped, "skipped record")
		}
		evidence += ". The first notice: " + newest.first + "."
		var earlier []string
		for _, run := range runs[1:min(len(runs), recentRuns)] {
			earlier = append(earlier, run.Job.String())
		}
		if len(runs) > recentRuns {
			earlier = append(earlier, "and more")
		}
		if len(earlier) > 0 {
			evidence += " Earlier jobs with notices: " + strings.Join(earlier, ", ") + "."
		}
		all = append(all, found{&apiv1.Problem{
			Title:    "Schedule " + name + " has notices about its data",
			Job:      newest.Job.String(),
			SinceMs:  runs[len(runs)-1].AtMS,
			Evidence: evidence,
			Advice: "Check what the run has written, fix the cause, and trigger it again for the same time. " +
				"The option Strict fails a job with a notice about values before it publishes, " +
				"and accepts expected notices.",
			Command: f.command("job", "show", newest.Job.String()),
		}, name})
	}
	return all
}

// unknownNotices reports a schedule without known notices if some of its runs were not examined.
func (f *Facts) unknownNotices(name string) []found {
	p := &apiv1.Problem{
		Title:   "Schedule " + name + " may have notices about its data",
		Command: f.command("schedule", "show", name),
	}
	switch runs := f.noticed[name]; {
	case len(runs) > 0:
		p.Job = runs[0].Job.String()
		p.Evidence = "The child jobs and results of its job " + p.Job + " are too many to examine, or unreadable."
		p.Advice = "Divide the run into smaller ones. The option Strict has no such limit."
	case f.unsearched[name]:
		p.Evidence = "This node has not finished examining its runs."
		p.Advice = "Look again in a minute."
	default:
		return nil
	}
	return []found{{p, name}}
}
