package bulk_test

import (
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

type filter = apiv1.ListJobsRequest

// site is a cluster in virtual time, with a client of its API.
type site struct {
	*sdktest.Cluster
	t   *testing.T
	api apiv1connect.FanfoldClient // of a follower, if there is one
}

func run(t *testing.T, nodes int, test func(*testing.T, *site)) {
	synctest.Test(t, func(t *testing.T) {
		s := &site{Cluster: sdktest.NewCluster(t, nodes), t: t}
		node := 0
		if nodes > 1 && s.Leader() == s.Nodes()[0] {
			node = 1
		}
		s.ConfigureClients(func(cfg *sdk.ClientConfig) {
			if s.api == nil {
				// The node closes an idle connection after two minutes, which would race with a call.
				transport := &http.Transport{DialContext: cfg.Dialer, IdleConnTimeout: 90 * time.Second}
				t.Cleanup(transport.CloseIdleConnections)
				s.api = apiv1connect.NewFanfoldClient(&http.Client{Transport: transport}, "http://"+cfg.Addresses[node])
			}
		})
		s.NewClient("operator")
		test(t, s)
	})
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func (s *site) start(q *apiv1.StartBulkRequest) string {
	return must(s.api.StartBulk(s.t.Context(), q)).GetId()
}

func (s *site) await(id string) *apiv1.BulkStatus {
	s.t.Helper()
	for range 100 {
		time.Sleep(200 * time.Millisecond)
		res := must(s.api.ListBulks(s.t.Context(), &apiv1.ListBulksRequest{
			Consistency: apiv1.Consistency_CONSISTENCY_STALE,
		}))
		for _, status := range res.GetBulks() {
			if status.GetId() == id && status.GetState() != "RUNNING" {
				return status
			}
		}
	}
	s.t.Fatal("the operation does not finish")
	return nil
}

// apply runs an operation. Its dry run must announce what it then does.
func (s *site) apply(op *apiv1.BulkOperation, done, rejected uint64) {
	s.t.Helper()
	preview := must(s.api.PreviewBulk(s.t.Context(), &apiv1.PreviewBulkRequest{Operation: op}))
	var announced uint64
	for _, w := range preview.GetWorkflows() {
		announced += w.GetJobs()
	}
	status := s.await(s.start(&apiv1.StartBulkRequest{Operation: op}))
	if announced != done || preview.GetRejected() != rejected || status.GetDone() != done || status.GetRejected() != rejected {
		s.t.Fatalf("want %d done and %d rejected\ndry run: %v\nstatus: %v", done, rejected, preview, status)
	}
}

func op(action string, f *filter) *apiv1.BulkOperation {
	return &apiv1.BulkOperation{Action: action, Filter: f, All: f == nil}
}

func (s *site) list(f *filter) map[string]bool {
	ids := map[string]bool{}
	for _, j := range must(s.api.ListJobs(s.t.Context(), f)).GetJobs() {
		ids[j.GetId()] = true
	}
	return ids
}

func (s *site) wantJobs(state string, n int) {
	s.t.Helper()
	if got := len(s.list(&filter{State: state, PageSize: 500})); got != n {
		s.t.Fatalf("%d jobs in state %q, want %d", got, state, n)
	}
}
