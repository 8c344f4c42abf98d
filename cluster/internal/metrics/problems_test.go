package metrics_test

import (
	"fmt"
	"log/slog"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"

	"github.com/fanfold/fanfold/cluster/internal/metrics"
	"github.com/fanfold/fanfold/cluster/internal/problems"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// scrapeProblems returns the metrics of namespaces that each have two retries and three problems.
func scrapeProblems(t *testing.T, namespaces int) string {
	survey := &problems.Survey{Problems: map[string][]*apiv1.Problem{}}
	for i := range namespaces {
		ns := fmt.Sprint("n", i)
		survey.Problems[ns] = []*apiv1.Problem{
			{Code: "FAILING", Severe: true, Task: "t"}, {Code: "DEAD_JOBS"}, {Code: "LONG_WAITS", EndedMs: 1},
		}
		survey.Census = append(survey.Census, &fsm.RouteCensus{Namespace: ns, Retrying: 2})
	}
	n := newNode(t)
	w := httptest.NewRecorder()
	synctest.Test(t, func(*testing.T) { // in real time, the scrape might not wait for the survey
		r := prometheus.NewRegistry()
		r.MustRegister(metrics.NewProblems(n, func() (*problems.Survey, error) { return survey, nil }, slog.Default()))
		promhttp.HandlerFor(r, promhttp.HandlerOpts{}).ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
	})
	return w.Body.String()
}

func TestProblems_HaveBoundedCardinalityAndLoseNothing(t *testing.T) {
	text := scrapeProblems(t, 1500)
	for part, want := range map[string]int{
		"fanfold_problems{":            1002,
		"fanfold_task_retrying_tasks{": 1001,
		"LONG_WAITS":                   0,

		`{code="FAILING",namespace="",queue="",severe="true",task=""} 500`:     1,
		`{code="DEAD_JOBS",namespace="",queue="",severe="false",task=""} 1500`: 1,
		`fanfold_task_retrying_tasks{namespace="",queue="",task=""} 1000`:      1,
	} {
		if got := strings.Count(text, part); got != want {
			t.Errorf("%s: %d times, want %d", part, got, want)
		}
	}
}
