package api

import (
	"testing"

	"github.com/fanfold/fanfold/cluster/internal/api/authz"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

func TestCancel_OnlyAnOperatorSkipsTheCompensation(t *testing.T) {
	w := newServerWorld(t)
	w.tokens("root", fsm.RoleAdmin, nil, nil)
	w.tokens("shop", fsm.RoleSubmit, nil, nil)
	w.tokens("desk", fsm.RoleOperate, nil, nil)
	for _, at := range []string{w.leader.url, w.follower.url} {
		jobs := &apiv1.SubmitJobsRequest{Jobs: []*apiv1.Job{{Graph: testGraph(t, "a")}}}
		res, err := clientAs(at, "shop").SubmitJobs(t.Context(), jobs)
		if err != nil {
			t.Fatal(err)
		}
		cancel := &apiv1.CancelJobRequest{Id: res.Results[0].GetId(), NoCompensation: true}
		_, err = clientAs(at, "shop").CancelJob(t.Context(), cancel)
		wantCode(t, err, authz.CodeForbidden)
		if _, err := clientAs(at, "desk").CancelJob(t.Context(), cancel); err != nil {
			t.Errorf("the operator gets %v, want no error", err)
		}
	}
}
