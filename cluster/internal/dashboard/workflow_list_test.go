package dashboard

import (
	"testing"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

func TestWorkflowRows_UncountedIsNotZero(t *testing.T) {
	for total, wantKnown := range map[uint64]bool{5: true, 6: false} {
		counts := &countsView{total: &apiv1.JobCounts{Jobs: total}, Groups: []*apiv1.JobCounts{{Name: "used", Jobs: 5}}}
		rows := workflowRows([]*apiv1.Workflow{{Name: "idle"}, {Name: "used"}}, counts, nil)
		if len(rows) != 2 || rows[0].Counts.GetJobs() != 5 || (rows[1].Counts != nil) != wantKnown {
			t.Errorf("with 5 of %d jobs in groups: %+v", total, rows)
		}
	}
}
