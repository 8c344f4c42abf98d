package bulk_test

import (
	"testing"

	"github.com/fanfold/fanfold/cluster/statusview"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

func TestPreview_PredictsWhichPurgesAreRejected(t *testing.T) {
	run(t, 1, func(t *testing.T, s *site) {
		l := s.startLedger()
		for _, last := range []string{"work", "stall", "die"} {
			for _, options := range []string{"", `"detached":true`} {
				leaf := chain("leaf", charge)
				middle := chain("middle", children(1, leaf, ""))
				s.submit(1, chain("top", children(1, leaf, options), children(1, middle, options), call(last, "")), "")
			}
		}
		l.take()
		var rejected uint64
		for id := range s.list(&filter{Workflow: "leaf"}) {
			p := must(statusview.PreviewJobs(s.previewCall, "", "DELETE", id))
			_, err := s.api.PurgeJob(t.Context(), &apiv1.PurgeJobRequest{Id: id, Force: true})
			if (p.Jobs == 1) != (err == nil) {
				t.Errorf("the purge returns %v after the preview %+v", err, p)
			}
			rejected += p.Rejected
		}
		if rejected != 4 {
			t.Fatalf("%d are rejected, want the 4 that are attached to a running or failed job", rejected)
		}
		s.apply(op("DELETE", &filter{Workflow: "leaf"}), 0, 4)
	})
}
