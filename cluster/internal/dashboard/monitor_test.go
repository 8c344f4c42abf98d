package dashboard

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"strings"
	"testing"

	"connectrpc.com/connect"
	"github.com/google/go-cmp/cmp"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

func (n *node) CountJobs(_ context.Context, r *apiv1.CountJobsRequest) (*apiv1.CountJobsResponse, error) {
	counts := &apiv1.JobCounts{Name: evil, Jobs: 1234, States: map[string]uint64{"PENDING": 1200, "THROTTLED": 34}}
	if r.GetNamespace() == "failing" {
		counts.States["FAILURE"] = 17
	}
	partial := r.GetNamespace() == "huge"
	return answer(&apiv1.CountJobsResponse{Total: counts, Groups: []*apiv1.JobCounts{counts}, Partial: partial})
}

func (n *node) ListRetries(_ context.Context, r *apiv1.ListRetriesRequest) (*apiv1.ListRetriesResponse, error) {
	if r.GetNamespace() == "forbidden" {
		return nil, connect.NewError(connect.CodePermissionDenied, errors.New("outside the token's scope"))
	}
	return answer(&apiv1.ListRetriesResponse{Groups: []*apiv1.RetryGroup{{
		Fingerprint: "ff", ErrorType: evil, Message: evil, Count: 1, Tasks: []string{evil}, Jobs: []string{id},
		Messages: []*apiv1.ErrorMessage{{Text: evil, Count: 2}, {Text: "status 410", Count: 1}},
	}}})
}

func (n *node) GetHistory(context.Context, *apiv1.GetHistoryRequest) (*apiv1.GetHistoryResponse, error) {
	spike, version := &apiv1.HistoryPoint{Failed: 9}, &apiv1.HistoryMark{AtMs: 60_000, Kind: "VERSION", Name: evil}
	return answer(&apiv1.GetHistoryResponse{
		StartMs: 60_000, StepMs: 30_000, Points: []*apiv1.HistoryPoint{{Failed: 1}, spike}, Marks: []*apiv1.HistoryMark{version},
		Totals: []*apiv1.HistoryTotal{{Task: evil, Total: spike, Version: version}},
	})
}

func TestCharts_PeakLinksToItsJobs(t *testing.T) {
	_, at := serve(t)
	want := `href="jobs?errors=1&amp;namespace=eu&amp;since=1970-01-01T00%3A01%3A30&amp;task=mail&amp;time=ACTIVE&amp;until=1970-01-01T00%3A02%3A00"`
	if _, body := get(t, at+"tasktype?name=mail&namespace=eu"); !strings.Contains(body, want) {
		t.Errorf("no %s in\n%s", want, body)
	}
}

func TestOverview_CountsFailedJobs(t *testing.T) {
	_, at := serve(t)
	for namespace, want := range map[string]string{
		"failing": `Failed jobs</dt><dd>17<small><a href="jobs?namespace=failing&amp;state=FAILURE">`,
		"huge":    `Failed jobs</dt><dd>0+<small>`,
	} {
		if _, body := get(t, at+"overview?namespace="+namespace); !strings.Contains(body, want) {
			t.Errorf("no %s in\n%s", want, body)
		}
	}
}

func TestJobs_TabsKeepTheFilter(t *testing.T) {
	_, at := serve(t)
	_, body := get(t, at+"jobs?queue=mail&state=pending")
	for _, want := range []string{
		`href="jobs?queue=mail">All`, `href="jobs?queue=mail&amp;state=PENDING" aria-current="true">Queued <span class="count queued">1,200`,
	} {
		if !strings.Contains(body, want) {
			t.Errorf("no %s in\n%s", want, body)
		}
	}
}

// A time that is ignored would widen a bulk action.
func TestJobs_RejectAnInvalidTime(t *testing.T) {
	_, at := serve(t)
	for _, page := range []string{"jobs?since=yesterday", "bulk?do=retry&state=FAILURE&until=0001-01-01T00:00"} {
		if status, body := get(t, at+page); status != http.StatusNotFound || !strings.Contains(body, "invalid time") {
			t.Errorf("%s: %d", page, status)
		}
	}
}

func TestPages_OutsideTheScopeAreForbidden(t *testing.T) {
	_, at := serve(t)
	if status, body := get(t, at+"errors?namespace=forbidden"); status != http.StatusForbidden || !strings.Contains(body, "outside the token") {
		t.Errorf("%d %s", status, body)
	}
}

func TestBulk_Selection(t *testing.T) {
	n, at := serve(t)
	for query, want := range map[string]string{
		"do=retry&job=gone&job=" + id: "Up to 1 job will be retried",
		"do=cancel&job=" + id:         "Select at least one job",
		"do=retry&state=FAILURE":      "Select at least one job",
	} {
		if _, body := get(t, at+"bulk?selected=1&"+query); !strings.Contains(body, want) {
			t.Errorf("%s: %s", query, body)
		}
	}
	form := url.Values{"do": {"jobs.all"}, "act": {"retry"}, "jobs": {"1"}, "name": {"chosen"}, "job": {"chosen"}, "state": {"FAILURE"}, "queue": {"mail"}}
	if status, to, _ := submit(t, at, "jobs", form); status != http.StatusSeeOther ||
		to != "jobs?queue=mail&state=FAILURE" || !cmp.Equal(n.done, []string{"retry chosen"}) {
		t.Errorf("%d to %s, %v", status, to, n.done)
	}
}

// Such workers may be the current release, and run all jobs that are not pinned.
func TestVersions_DoNotAdviseStoppingWorkers(t *testing.T) {
	_, at := serve(t)
	if _, body := get(t, at+"versions"); !strings.Contains(body, "no pinned jobs") || strings.Contains(body, "drained") {
		t.Error(body)
	}
}
