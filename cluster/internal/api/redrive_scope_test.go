package api

import (
	"testing"

	"github.com/oklog/ulid/v2"

	"github.com/fanfold/fanfold/cluster/internal/api/authz"
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

func TestScope_ARedriveStaysWithinTheTokensQueues(t *testing.T) {
	w := newServerWorld(t)
	for _, queue := range []string{"mail", "pay"} { // each with an error type of the same name
		worker, _ := w.work(helloTo(queue, 0))
		graph := graphWith(t, func(b *dag.Builder) dag.Expr {
			return b.Task("only", dag.Step{Task: "a", Input: dag.Input(), Options: dag.Options{Queue: queue}})
		})
		for range 3 {
			id, _ := submitJob(t, w.client, &apiv1.Job{Graph: graph})
			a := worker.assignment()
			failure := &apiv1.Failure{Error: &apiv1.TaskError{Type: queue, Message: "broken"}, Permanent: true}
			worker.send(&apiv1.WorkRequest{Reports: []*apiv1.Report{
				{Fence: a.GetFence(), Task: a.GetTask(), Outcome: &apiv1.Report_Failure{Failure: failure}},
			}})
			results(t, await(t, w.client, id), 1)
		}
	}
	w.tokens("root", fsm.RoleAdmin, nil, nil)
	w.tokens("mail", fsm.RoleOperate, nil, []string{"mail"})
	root, mail := clientAs(w.leader.url, "root"), clientAs(w.follower.url, "mail")
	for _, test := range []struct {
		filter *apiv1.DeadFilter
		want   string
	}{
		{filter: &apiv1.DeadFilter{ErrorType: "mail"}},
		{filter: nil, want: authz.CodeForbidden},
		{filter: &apiv1.DeadFilter{ErrorType: "pay"}, want: authz.CodeForbidden},
		{filter: &apiv1.DeadFilter{Queue: "mail"}},
		{filter: &apiv1.DeadFilter{Queue: "pay"}, want: authz.CodeForbidden},
	} {
		start := &apiv1.StartRedriveRequest{
			Id: ulid.Make().String(), Filter: test.filter, Discard: true, Reason: "old", Jobs: 1, PeriodMs: 3_600_000,
		}
		if code := callCode(t, mail, "StartRedrive", start); code != test.want {
			t.Errorf("starting with %v: %q, want %q", test.filter, code, test.want)
		}
		if code := callCode(t, root, "StartRedrive", start); code != "" {
			t.Fatal(code)
		}
		if code := callCode(t, mail, "StopRedrive", &apiv1.StopRedriveRequest{Id: start.Id}); code != test.want {
			t.Errorf("stopping with %v: %q, want %q", test.filter, code, test.want)
		}
	}
}
