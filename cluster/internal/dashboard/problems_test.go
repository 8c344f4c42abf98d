package dashboard

import (
	"context"
	"strings"
	"testing"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

func (n *node) ListProblems(context.Context, *apiv1.ListProblemsRequest) (*apiv1.ListProblemsResponse, error) {
	return answer(&apiv1.ListProblemsResponse{
		Problems: []*apiv1.Problem{
			{Code: "SLOW_ATTEMPT", Title: "slow", Evidence: evil, Advice: evil, Command: evil, Task: "t", Job: id, Step: "s", Shard: new(uint64(0))},
			{Code: "QUEUE_PAUSED", Title: evil, Queue: evil},
			{Code: "FAILING", Title: "repaired", Evidence: evil, Task: "t", EndedMs: 1},
		},
		LostWorkers: []*apiv1.LostWorker{{Name: evil, Version: evil, Requeued: 12, Tasks: []*apiv1.LostTask{{Job: id, Task: evil}}}},
	})
}

func TestOverview_LinksProblemsToTheirCause(t *testing.T) {
	_, at := serve(t)
	for page, wants := range map[string][]string{
		"overview": {
			`href="cluster">Node n2 is unreachable`, `href="task?id=` + id + `&amp;shard=0&amp;step=s">slow`, `value="queue.resume"`,
			`ended</span> <a href="tasktype?name=t">repaired`,
		},
		"workers": {`href="job?id=` + id + `">&lt;script`, "and 11 more"},
	} {
		_, body := get(t, at+page)
		for _, want := range wants {
			if !strings.Contains(body, want) {
				t.Errorf("no %s in\n%s", want, body)
			}
		}
		if strings.Contains(body, evil) {
			t.Errorf("%s does not escape a user's text", page)
		}
	}
}
