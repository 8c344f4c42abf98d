package problems

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/fanfold/fanfold/cluster/internal/metrichistory"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// jobsAt returns jobs that ended some time ago, after a lifetime.
func jobsAt(age, life time.Duration, succeeded, failed uint64) metrichistory.Interval {
	lifeMS := uint64(life.Milliseconds())
	return metrichistory.Interval{StartMS: ago(age), EndMS: ago(age) + fsm.SampleMS,
		Succeeded: succeeded, SucceededLifeMS: succeeded * lifeMS, Failed: failed, RunMS: failed * lifeMS}
}

// verdict returns "", "listed" or "severe" for the current problem with a code.
func verdict(f Facts, code string) string {
	all := find(f)
	i := slices.IndexFunc(all, func(p *apiv1.Problem) bool { return p.Code == code && p.EndedMs == 0 })
	switch {
	case i < 0:
		return ""
	case all[i].Severe:
		return "severe"
	}
	return "listed"
}

// deaths returns a time for each failed job, oldest first.
func deaths(intervals []metrichistory.Interval) (diedMS []int64) {
	for _, in := range intervals {
		diedMS = append(diedMS, slices.Repeat([]int64{in.StartMS}, int(in.Failed))...)
	}
	return diedMS
}

func workflowFacts(intervals []metrichistory.Interval, diedMS ...int64) Facts {
	dead := &fsm.DeadWorkflow{DiedMS: diedMS, TopLevel: uint64(len(diedMS)), WorstHour: uint64(len(diedMS))}
	dead.Newest.Workflow = "w"
	return Facts{
		Workflows: []metrichistory.Timeline{{Task: "w", Intervals: intervals}},
		Dead:      []*fsm.DeadWorkflow{dead},
	}
}

func TestFailingJobs_Verdicts(t *testing.T) {
	const minute, day = time.Minute, 24 * time.Hour
	var rare []metrichistory.Interval
	for i := 5; i > 0; i-- {
		rare = append(rare, jobsAt(time.Duration(i)*40*minute, 0, 0, 1))
	}
	for _, c := range []struct {
		name     string
		jobs     []metrichistory.Interval
		repaired int
		want     string
	}{
		{name: "four jobs", jobs: rare[1:]},
		{name: "every rare job", jobs: rare, want: "severe"},
		{name: "a small burst", jobs: []metrichistory.Interval{jobsAt(9*minute, 0, 0, 30)}, want: "listed"},
		{name: "a new large burst", jobs: []metrichistory.Interval{jobsAt(minute, 0, 0, 88)}, want: "listed"},
		{name: "a large burst", jobs: []metrichistory.Interval{jobsAt(9*minute, 0, 0, 88)}, want: "severe"},
		{
			name: "a burst that was dealt with", repaired: 18, want: "listed",
			jobs: []metrichistory.Interval{jobsAt(7*minute, 0, 0, 19), jobsAt(minute, 0, 0, 2)},
		},
		{
			name: "a short retention", repaired: 90, want: "severe",
			jobs: []metrichistory.Interval{jobsAt(7*minute, 0, 0, 90), jobsAt(minute, 0, 0, 9)},
		},
		{name: "repaired", jobs: []metrichistory.Interval{jobsAt(9*minute, 0, 0, 88), jobsAt(minute, 0, 5, 0)}},
		{
			name: "the stragglers of a batch", want: "listed",
			jobs: []metrichistory.Interval{jobsAt(day+8*minute, minute, 940, 0), jobsAt(9*minute, day, 0, 60)},
		},
		{
			name: "long jobs that used to succeed", want: "severe",
			jobs: []metrichistory.Interval{jobsAt(time.Hour, 7*day, 9000, 0), jobsAt(9*minute, 7*day, 0, 60)},
		},
	} {
		if got := verdict(workflowFacts(c.jobs, deaths(c.jobs)[c.repaired:]...), "JOBS_FAILING"); got != c.want {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}
}

// Each shop is drawn for an hour, and judged every minute.
func TestFailingJobs_FollowTheShare(t *testing.T) {
	for seed := range uint64(20) {
		for share, want := range map[float64]bool{0.053: false, 0.4: true} {
			line := timeline(rand.New(rand.NewPCG(seed, 0)), 7, phase{lasts: time.Hour, fails: share})
			severe := false
			for end := 12; end <= len(line.Intervals); end += 12 {
				f := workflowFacts(line.Intervals[:end], deaths(line.Intervals[:end])...)
				f.Dead[0].TopLevel = 0 // leaves DEAD_JOBS out
				f.Dead[0].WorstHour = 0
				f.NowMS = line.Intervals[end-1].EndMS
				severe = severe || slices.ContainsFunc(Find(&f), (*apiv1.Problem).GetSevere)
			}
			if severe != want {
				t.Errorf("seed %d, a share of %v: severe is %v", seed, share, severe)
			}
		}
	}
}

func TestDeadJobs_VerdictDoesNotChangeWithTheResolution(t *testing.T) {
	const age, step = 48 * time.Hour, 6 * time.Hour
	died := func(n int, within time.Duration) (diedMS []int64) {
		for i := n; i > 0; i-- {
			diedMS = append(diedMS, ago(age)+within.Milliseconds()*int64(i)/int64(n))
		}
		return diedMS
	}
	point := func(age time.Duration, succeeded uint64, active time.Duration) []metrichistory.Interval {
		return []metrichistory.Interval{{
			StartMS: ago(age), EndMS: ago(age - step),
			Succeeded: succeeded, ActiveMS: active.Milliseconds(),
		}}
	}
	for _, c := range []struct {
		name  string
		facts Facts
		want  string
	}{
		{"declined cards", workflowFacts(point(age, 30_000, step), died(132, 29*time.Minute)...), "listed"},
		{"a short outage", workflowFacts(point(age, 30_000, step), died(200, time.Minute)...), "severe"},
		{"a short batch", workflowFacts(point(age, 9800, 2*time.Minute), died(200, 2*time.Minute)...), "listed"},
		{"no history", workflowFacts(nil, died(132, 29*time.Minute)...), "severe"},
		{"a newer history", workflowFacts(point(step, 30_000, step), died(132, 29*time.Minute)...), "listed"},
		{"a slow leak", workflowFacts(point(age, 30_000, step), died(manyDead, step)...), "severe"},
	} {
		if got := verdict(c.facts, "DEAD_JOBS"); got != c.want {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}
}

func TestFailing_IsNotSevereWhileRetriesSucceed(t *testing.T) {
	flaky := metrichistory.Point{Succeeded: 1000, Failed: 200, Recovered: 195}
	for _, c := range []struct {
		name         string
		earlier, now metrichistory.Point
		want         string
	}{
		{name: "retries succeed", now: flaky, want: "listed"},
		{
			name: "few tasks fail all attempts", want: "severe",
			now: metrichistory.Point{Succeeded: 920, Failed: 400, Repeated: 320},
		},
		{
			name: "they no longer do", earlier: metrichistory.Point{Succeeded: 100_000, Failed: 20_000, Recovered: 20_000},
			now: metrichistory.Point{Succeeded: 500, Failed: 500, Recovered: 10}, want: "severe",
		},
	} {
		line := metrichistory.Timeline{Task: "t", Intervals: []metrichistory.Interval{
			{StartMS: ago(time.Hour), EndMS: ago(6 * time.Minute), Point: c.earlier},
			{StartMS: ago(6 * time.Minute), EndMS: now, Point: c.now},
		}}
		if got := verdict(Facts{Timelines: []metrichistory.Timeline{line}}, "FAILING"); got != c.want {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}
}
