package metrics

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/fanfold/fanfold/cluster/internal/problems"
	"github.com/fanfold/fanfold/fsm"
)

const (
	// maxRoutes is how many namespaces, queues and tasks a metric tells apart. It sums up the
	// others under empty labels.
	maxRoutes = 1000
	// surveyWait is how long a scrape waits for new problems before it serves the previous ones.
	surveyWait = 50 * time.Millisecond
)

var (
	problemCount = describe("problems", "Problems that have not ended, as the overview and doctor list them.",
		"code", "severe", "namespace", "queue", "task")
	taskFailures = describe("task_attempts_failed_total",
		"Attempts that failed, timed out or lost their worker since this node started.", "namespace", "queue", "task")
	taskRetries = describe("task_retrying_tasks", "Tasks that have failed and wait for their next attempt.",
		"namespace", "queue", "task")
)

// NewProblems returns the collector of problems, and of failures and retries by task. Pass it to
// New.
func NewProblems(n Node, survey func() (*problems.Survey, error), logger *slog.Logger) prometheus.Collector {
	c := &problemCollector{catchUp: &catchUp{Node: n}, logger: logger}
	c.survey.Compute = survey
	return c
}

type problemCollector struct {
	*catchUp
	logger *slog.Logger
	survey problems.Paced[*problems.Survey]
}

func (*problemCollector) Describe(to chan<- *prometheus.Desc) {
	to <- problemCount
	to <- taskFailures
	to <- taskRetries
}

func (c *problemCollector) Collect(to chan<- prometheus.Metric) {
	if !c.caughtUp() {
		return
	}
	for r, n := range c.Machine().FailedAttempts(maxRoutes) {
		counter(to, taskFailures, n, r.Namespace, r.Queue, r.Task)
	}
	ctx, cancel := context.WithTimeout(context.Background(), surveyWait)
	defer cancel()
	survey, err := c.survey.Get(ctx)
	if err == nil {
		collectProblems(to, survey)
		collectRetries(to, survey.Census)
	} else if !errors.Is(err, context.DeadlineExceeded) {
		c.logger.Warn("cannot list the problems for the metrics", "error", err.Error())
	}
}

func collectProblems(to chan<- prometheus.Metric, survey *problems.Survey) {
	type labels struct {
		fsm.Route
		code   string
		severe bool
	}
	counts := map[labels]float64{}
	namespaces := slices.Sorted(maps.Keys(survey.Problems))
	for _, severe := range []bool{true, false} { // the severe ones are the first to get their own series
		for _, ns := range namespaces {
			for _, p := range survey.Problems[ns] {
				if p.GetEndedMs() != 0 || p.GetSevere() != severe {
					continue
				}
				l := labels{code: p.GetCode(), severe: severe}
				if len(counts) < maxRoutes {
					l.Route = fsm.Route{Namespace: ns, Queue: p.GetQueue(), Task: p.GetTask()}
				}
				counts[l]++
			}
		}
	}
	for l, n := range counts {
		gauge(to, problemCount, n, l.code, strconv.FormatBool(l.severe), l.Namespace, l.Queue, l.Task)
	}
}

func collectRetries(to chan<- prometheus.Metric, census []*fsm.RouteCensus) {
	mostFirst := func(a, b *fsm.RouteCensus) int {
		return cmp.Or(cmp.Compare(b.Retrying, a.Retrying), a.Compare(b.Route))
	}
	var others uint64
	for i, r := range slices.SortedFunc(slices.Values(census), mostFirst) {
		if i >= maxRoutes {
			others += r.Retrying
		} else if r.Retrying > 0 {
			gauge(to, taskRetries, float64(r.Retrying), r.Namespace, r.Queue, r.Task)
		}
	}
	if others > 0 {
		gauge(to, taskRetries, float64(others), "", "", "")
	}
}
