package api

import (
	"slices"
	"testing"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

func TestSubmitJobs_ARejectionStopsOnlyItsOwnKey(t *testing.T) {
	w := newServerWorld(t)
	eng, _ := w.leader.Leading()
	limit := &fsmpb.SetNamespace{Name: "slow", Rate: &fsmpb.Rate{N: 1, PeriodMs: 3_600_000}}
	if _, err := eng.SetNamespace(t.Context(), limit); err != nil {
		t.Fatal(err)
	}
	req := new(apiv1.SubmitJobsRequest)
	for _, namespace := range []string{"slow", "slow", "slow", "a b", "other"} {
		options := &apiv1.JobOptions{Unique: &apiv1.Unique{Key: "k", OnConflict: "wait"}}
		req.Jobs = append(req.Jobs, &apiv1.Job{Namespace: namespace, Graph: testGraph(t, "a"), Options: options})
	}
	// The state machine rejects the jobs of the first request, and the leader those of the second.
	for _, first := range []string{"", "OVERLOADED"} {
		res, err := w.client.SubmitJobs(t.Context(), req)
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, r := range res.Results {
			got = append(got, r.GetError().GetCode())
		}
		if want := []string{first, "OVERLOADED", "OVERLOADED", "INVALID", ""}; !slices.Equal(got, want) {
			t.Errorf("codes %q, want %q", got, want)
		}
	}
}
