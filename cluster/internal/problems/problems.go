// Package problems decides what needs attention in a namespace. The dashboard's overview, `fanfold
// doctor`, `fanfold top` and the metrics all show its list, which
// docs/reference/monitoring.md describes.
//
// Find is a pure function of its Facts. Each check looks at its own evidence only, so that one
// problem never hides another.
package problems

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/fanfold/fanfold/cluster/internal/humanize"
	"github.com/fanfold/fanfold/cluster/internal/metrichistory"
	"github.com/fanfold/fanfold/dag/wording"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// Facts is what a node knows about a namespace.
type Facts struct {
	Namespace  string
	NowMS      int64 // wall time
	Queues     []*apiv1.Queue
	ResumedMS  map[string]int64 // by queue with a latency target: when its latest pause ended
	Waiting    []fsm.WaitingRoute
	Attempts   []fsm.LongAttempt // those that have run for LongAttempt
	Timelines  []metrichistory.Timeline
	Workflows  []metrichistory.Timeline // of jobs; Task has the name of the workflow
	Lost       []fsm.LostWorker         // newest first
	Failing    []fsm.FailingWorker      // those with minWorkerFailures
	Held       []fsm.HeldFunction       // of all namespaces
	Succeeded  map[string]int64         // by task: when it last succeeded; needed only with Failing or Census
	Census     []*fsm.RouteCensus
	Workers    []fsm.SessionView
	Conflicts  []fsm.GraphConflict
	Schedules  []*fsm.ScheduleView
	KeyWaiters map[fsm.JobID]uint64 // for the jobs of Attempts
	// The failed or canceled compensation jobs, and the stuck sagas that have none; newest first.
	FailedCompensations, MissingCompensations []fsm.DeadView

	ThrottledMS map[fsm.TaskLane]int64 // when a limit or a pause last held each lane back

	Dead        []*fsm.DeadWorkflow
	MoreDead    bool // Dead covers only the newest jobs
	Usage       fsm.NamespaceView
	ClusterFull bool // the cluster has reached its quota
	HasBulk     bool // the cluster version has bulk operations, and can lift pauses

	uncertain     []fsm.DeadView // failed or canceled jobs that list uncompensated tasks, oldest first
	moreUncertain bool
	endpoints     []endpoint

	holdups    map[fsm.JobID]fsm.Holdup // of the jobs that block schedules
	failedRuns map[string]failedRuns    // by schedule
	scheduled  map[fsm.Route]string     // a schedule that needs each route

	// Find builds these indexes. A namespace can have 100,000 queues, so no check may search a list
	// once for each of them.
	queues    map[string]*apiv1.Queue
	routes    map[string][]fsm.WaitingRoute // Waiting, by queue
	timelines map[metrichistory.Key][]metrichistory.Interval
}

func (f *Facts) index() {
	f.queues = map[string]*apiv1.Queue{}
	for _, q := range f.Queues {
		f.queues[q.GetName()] = q
	}
	f.routes = map[string][]fsm.WaitingRoute{}
	for _, r := range f.Waiting {
		f.routes[r.Queue] = append(f.routes[r.Queue], r)
	}
	f.timelines = map[metrichistory.Key][]metrichistory.Interval{}
	for _, line := range f.Timelines {
		f.timelines[metrichistory.Key{Queue: line.Queue, Task: line.Task}] = line.Intervals
	}
}

// Survey is what the metrics export.
type Survey struct {
	Problems map[string][]*apiv1.Problem // by namespace; "" has those of the cluster
	Census   []*fsm.RouteCensus
}

const (
	// stalledAfter is how long work may stand still before that is severe. A deploy, or an
	// autoscaler that starts from zero, takes less.
	stalledAfter = 5 * time.Minute
	// manyFailures is the number of failed attempts or jobs that a few bad inputs do not explain.
	manyFailures = 100
	// endedFor is how long a problem is listed after its end.
	endedFor = time.Hour
	// maxOfCode limits the problems of one code that are listed singly. One more names the others.
	maxOfCode = 5
	maxNamed  = 50
)

// found is a problem with the name by which a summary refers to it.
type found struct {
	*apiv1.Problem
	name string
}

// A check finds the problems of one code, the most urgent first.
type check struct {
	code    string
	find    func(*Facts) []found
	summary string   // the title for those beyond maxOfCode, after their number
	list    []string // the command that lists them all
}

var checks = []check{
	{"NO_WORKERS", (*Facts).queuesWithoutWorkers, "more queues have no workers", []string{"queue", "list"}},
	{"NO_WORKER_FOR_TASK", (*Facts).tasksWithoutWorkers, "more tasks have no worker", []string{"worker", "list"}},
	{"HELD", (*Facts).heldFunctions, "more functions have held jobs", []string{"job", "list", "--state", "RETRY"}},
	{"WORKER_FAILING", (*Facts).failingWorkers, "more workers fail tasks that others complete", []string{"worker", "list"}},
	{"JOBS_FAILING", (*Facts).failingWorkflows, "more workflows have had many failed jobs", []string{"dead", "groups"}},
	{"FAILING", (*Facts).failingTasks, "more tasks have had many failures", []string{"job", "list", "--state", "RETRY"}},
	{"EXPIRING", (*Facts).expiringTasks, "more tasks have had many expired jobs",
		[]string{"job", "list", "--state", "CANCELED", "--text", "EXPIRED"}},
	{"NOT_COMPENSATED", (*Facts).failedCompensations, "more workflows have failed compensations", []string{"dead", "list"}},
	{"UNCERTAIN_EFFECTS", (*Facts).uncertainEffects, "more workflows may have left effects", []string{"job", "list"}},
	{"DEAD_JOBS", (*Facts).deadJobs, "more workflows have failed jobs", []string{"dead", "groups"}},
	{"QUOTA_FULL", (*Facts).fullQuotas, "more queues reject new jobs", []string{"queue", "list"}},
	{"WEBHOOK_FAILING", (*Facts).failingEndpoints, "more endpoints fail", []string{"webhook", "endpoint", "list"}},
	{"SCHEDULE_FAILING", (*Facts).failingSchedules, "more schedules are failing", []string{"schedule", "list"}},
	{"SCHEDULE_REJECTED", (*Facts).rejectedSchedules, "more schedules lost a run", []string{"schedule", "list"}},
	{"SCHEDULE_BLOCKED", (*Facts).blockedSchedules, "more schedules are blocked", []string{"schedule", "list"}},
	{"KEY_HELD", (*Facts).heldKeys, "more jobs hold keys that jobs wait for",
		[]string{"job", "list", "--state", "WAITING"}},
	{"WORKER_STUCK", (*Facts).stuckWorkers, "more workers are stuck", []string{"worker", "list"}},
	{"WORKER_LOST", (*Facts).lostWorkers, "more workers were lost", []string{"worker", "list", "--lost"}},
	{"INTERRUPTED", (*Facts).interruptedTasks, "more tasks keep being interrupted by shutdowns",
		[]string{"job", "list", "--state", "STARTED"}},
	{"NOT_STOPPING", (*Facts).attemptsNotStopping, "more canceled tasks have not stopped", []string{"worker", "list"}},
	{"ISOLATION", (*Facts).isolatingQueues, "more queues are isolating tasks", []string{"worker", "list", "--lost"}},
	{"GRAPH_CONFLICT", (*Facts).conflictingGraphs, "more workflows have several graphs", []string{"workflow", "list"}},
	{"QUEUE_PAUSED", (*Facts).pausedQueues, "more queues are paused", []string{"queue", "list"}},
	{"BACKED_UP", (*Facts).backedUpQueues, "more queues are backed up", []string{"queue", "list"}},
	{"THROTTLED", (*Facts).throttledQueues, "more queues are throttled", []string{"limit", "list"}},
	{"SLOW_ATTEMPT", (*Facts).slowAttempts, "more attempts are slow", []string{"job", "list", "--state", "STARTED"}},
	{"LONG_WAITS", (*Facts).pastWaits, "more queues had long waits", []string{"queue", "list"}},
}

// Find lists the problems of a namespace: the severe ones first, and those that have ended last.
func Find(f *Facts) (all []*apiv1.Problem) {
	f.index()
	for _, c := range checks {
		list := c.find(f)
		slices.SortStableFunc(list, func(a, b found) int { return byUrgency(a.Problem, b.Problem) })
		if len(list) > maxOfCode+1 {
			list = append(list[:maxOfCode], f.summarize(c, list[maxOfCode:]))
		}
		for _, p := range list {
			p.Code = c.code
			p.Title, p.Evidence = strings.ToValidUTF8(p.Title, "\uFFFD"), strings.ToValidUTF8(p.Evidence, "\uFFFD")
			all = append(all, p.Problem)
		}
	}
	slices.SortStableFunc(all, byUrgency)
	return all
}

func byUrgency(a, b *apiv1.Problem) int {
	rank := func(p *apiv1.Problem) int {
		switch {
		case p.GetEndedMs() != 0:
			return 2
		case p.GetSevere():
			return 0
		}
		return 1
	}
	return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(b.GetEndedMs(), a.GetEndedMs()))
}

// summarize makes one problem of several, which is as urgent as the first of them.
func (f *Facts) summarize(c check, rest []found) found {
	var names []string
	for _, p := range rest[:min(len(rest), maxNamed)] {
		names = append(names, p.name)
	}
	evidence := strings.Join(names, ", ")
	if n := len(rest) - maxNamed; n > 0 {
		evidence += fmt.Sprintf(" and %d more", n)
	}
	return found{Problem: &apiv1.Problem{
		Title: fmt.Sprint(len(rest), " ", c.summary), Evidence: evidence + ".", Severe: rest[0].Severe, EndedMs: rest[0].EndedMs,
		Command: f.command(c.list...),
	}}
}

// about sets the job that a problem affects.
func about(p *apiv1.Problem, s fsm.Subject) *apiv1.Problem {
	if s.Step != "" {
		p.Job, p.Step, p.Shard = s.Job.String(), s.Step, s.Shard
	}
	return p
}

// describe names a task by its item, step and job, and by the top-level job of a child job.
func describe(s fsm.Subject) string {
	text := "job " + s.Job.String()
	if s.Step != s.Workflow {
		text = "step " + s.Step + " of " + s.Workflow + " " + text
	}
	if s.Item != "" {
		text = s.Item + " of " + text
	}
	if s.Top != s.Job {
		text += ", which is part of " + s.TopWorkflow + " job " + s.Top.String()
	}
	return text
}

// intervals returns the timeline of a queue or a task, which may be empty.
func (f *Facts) intervals(k metrichistory.Key) []metrichistory.Interval {
	return f.timelines[k]
}

func (f *Facts) age(ms int64) string { return humanize.Millis(f.NowMS - ms) }

func (f *Facts) lasts(sinceMS int64, d time.Duration) bool {
	return sinceMS != 0 && f.NowMS-sinceMS >= d.Milliseconds()
}

func sentence(text string) string {
	first, n := utf8.DecodeRuneInString(text)
	return string(unicode.ToUpper(first)) + text[n:] + "."
}

// command returns a fanfold command for the namespace.
func (f *Facts) command(words ...string) string { return wording.Command(f.Namespace, words...) }

// commandOn returns a command whose argument is a name.
func (f *Facts) commandOn(name string, words ...string) string {
	return wording.CommandOn(f.Namespace, name, words...)
}

// explain returns the command that explains a task.
func (f *Facts) explain(s fsm.Subject) string {
	words := []string{"explain", s.Job.String()}
	if s.Step != s.Workflow || s.Shard != nil {
		words = append(words, "--step", s.Step)
	}
	if s.Shard != nil {
		words = append(words, "--shard", fmt.Sprint(*s.Shard))
	}
	return f.command(words...)
}
