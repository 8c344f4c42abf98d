package sdktest_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

func TestByName_APinnedJobGetsTheGraphOfItsVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 1)
		client := c.Client()
		start := func(version, release string) *sdktest.Worker {
			defer time.Sleep(time.Second)
			return c.StartWorker(sdk.WorkerConfig{Version: version}, campaign(release))
		}
		input := &apiv1.Value{Inline: []byte("1")}
		// check compares the graphs of jobs pinned to blue, to green and to nothing.
		check := func(when string, want ...string) {
			t.Helper()
			request := new(apiv1.SubmitJobsRequest)
			for _, version := range []string{"blue", "green", ""} {
				request.Jobs = append(request.Jobs, &apiv1.Job{
					Id: sdk.NewJobID(), Workflow: "campaign", Input: input,
					Options: &apiv1.JobOptions{Version: version},
				})
			}
			if _, err := rpc(client, apiv1connect.FanfoldClient.SubmitJobs, request); err != nil {
				t.Fatal(err)
			}
			var got []string
			for _, job := range request.Jobs {
				got = append(got, releaseOf(t, client, job.Id))
			}
			scheduled := releaseOf(t, client, triggerByName(t, client, false))
			if !slices.Equal(got, want) || scheduled != want[0] {
				t.Errorf("%s: the jobs run %v and blue's schedule %s, want %v", when, got, scheduled, want)
			}
		}
		blue := []*sdktest.Worker{start("blue", "a"), start("blue", "a")}
		schedule := &apiv1.SetScheduleRequest{Schedule: &apiv1.Schedule{
			Name: "s", Cron: "@yearly", Workflow: "campaign", Input: input, Options: &apiv1.JobOptions{Version: "blue"},
		}}
		if _, err := rpc(client, apiv1connect.FanfoldClient.SetSchedule, schedule); err != nil {
			t.Fatal(err)
		}
		check("before green exists", "a", "a", "a")
		start("green", "b")
		check("with both versions", "a", "b", "b")
		canary := start("blue", "b")
		check("with a canary in blue", "b", "b", "b")
		_ = canary.Stop()
		check("after the canary", "a", "b", "b")
		for _, w := range blue {
			_ = w.Stop()
			check("while blue stops", "a", "b", "b")
		}
		start("blue", "a")
		check("after blue's restart", "a", "b", "a")
	})
}

func TestByName_TwoLastingGraphsAreAProblem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 1)
		check := func(after time.Duration, want string) {
			t.Helper()
			time.Sleep(after)
			res, err := rpc(c.Client(), apiv1connect.FanfoldClient.ListProblems, &apiv1.ListProblemsRequest{})
			var got []string
			for _, p := range res.GetProblems() {
				got = append(got, p.Code, p.Title, p.Evidence)
			}
			if err != nil || strings.Join(got, ": ") != want {
				t.Errorf("the problems are %q (%v), want %q", got, err, want)
			}
		}
		task := func(name string) sdk.Registrable {
			return sdk.NewTask(name, func(context.Context, int) (int, error) { return 0, nil })
		}
		c.StartWorker(sdk.WorkerConfig{Name: "old"}, campaign("a"))
		time.Sleep(time.Second)
		c.StartWorker(sdk.WorkerConfig{}, campaign("a"), task("other"))
		c.StartWorker(sdk.WorkerConfig{}, task("campaign"))
		check(31*time.Minute, "")
		canary := c.StartWorker(sdk.WorkerConfig{Name: "new"}, campaign("b"))
		check(29*time.Minute, "")
		check(2*time.Minute, "GRAPH_CONFLICT: Workflow campaign has 2 graphs: "+
			"The current graph is that of 1 of its 3 workers, such as new; old has another.")
		_ = canary.Stop()
		check(time.Second, "")
	})
}
