package sdktest_test

import (
	"context"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

func rpc[Q, R any](c *sdk.Client, method func(apiv1connect.FanfoldClient, context.Context, *Q) (*R, error), q *Q) (r *R, err error) {
	err = c.Call(context.Background(), func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		res, err := method(api, ctx, q)
		if err == nil {
			r = res
		}
		return err
	})
	return r, err
}

// campaign returns a release of one workflow, whose step has the release's name.
func campaign(release string, opts ...sdk.WorkflowOption) sdk.Registrable {
	send := sdk.NewTask("send", func(context.Context, int) (int, error) { return 0, nil })
	return sdk.NewWorkflow("campaign", func(in sdk.Ref[int]) sdk.Ref[int] { return sdk.Then(in, send, sdk.StepName(release)) }, opts...)
}

func startByName(t *testing.T, c *sdk.Client, name string) *apiv1.SubmitResult {
	t.Helper()
	job := &apiv1.Job{Id: sdk.NewJobID(), Workflow: name, Input: &apiv1.Value{Inline: []byte("1")}}
	res, err := rpc(c, apiv1connect.FanfoldClient.SubmitJobs, &apiv1.SubmitJobsRequest{Jobs: []*apiv1.Job{job}})
	if err != nil {
		t.Fatal(err)
	}
	return res.Results[0]
}

func triggerByName(t *testing.T, c *sdk.Client, create bool) string {
	t.Helper()
	if create {
		schedule := &apiv1.Schedule{Name: "s", Cron: "@yearly", Workflow: "campaign", Input: &apiv1.Value{Inline: []byte("1")}}
		if _, err := rpc(c, apiv1connect.FanfoldClient.SetSchedule, &apiv1.SetScheduleRequest{Schedule: schedule}); err != nil {
			t.Fatal(err)
		}
	}
	res, err := rpc(c, apiv1connect.FanfoldClient.TriggerSchedule, &apiv1.TriggerScheduleRequest{Name: "s", Id: sdk.NewJobID()})
	if err != nil {
		t.Fatal(err)
	}
	return res.Id
}

func releaseOf(t *testing.T, c *sdk.Client, id string) string {
	t.Helper()
	job, err := c.Status(t.Context(), id)
	if err != nil {
		t.Fatal(err)
	}
	return job.Steps[0].Name
}

func TestByName_RunsTheNewestReleaseThatHasAWorker(t *testing.T) {
	testrun.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		c, random := sdktest.NewCluster(t, 3), rand.New(rand.NewPCG(1, 2))
		workers := map[string][]*sdktest.Worker{}
		var live []string // releases, in the order in which they appeared
		want := ""
		for turn := range 50 {
			release := fmt.Sprint("v", random.IntN(3))
			if have := workers[release]; len(have) == 0 || random.IntN(4) == 0 {
				if len(have) == 0 {
					live = append(live, release)
				}
				workers[release] = append(have, c.StartWorker(sdk.WorkerConfig{}, campaign(release)))
			} else {
				if turn%5 == 0 {
					have[0].Isolate()
					time.Sleep(20 * time.Second)
				}
				_ = have[0].Stop()
				workers[release] = have[1:]
				live = slices.DeleteFunc(live, func(r string) bool { return len(workers[r]) == 0 })
			}
			if turn == 25 {
				c.KillLeader()
				c.Leader()
			}
			time.Sleep(3 * time.Second)
			if len(live) > 0 {
				want = live[len(live)-1]
			}
			for _, id := range []string{startByName(t, c.Client(), "campaign").Id, triggerByName(t, c.Client(), turn == 0)} {
				if got := releaseOf(t, c.Client(), id); got != want {
					t.Fatalf("turn %d: the job runs %s, want %s of %v", turn, got, want, live)
				}
			}
		}
		if e := startByName(t, c.Client(), "campain").Error; e.GetCode() != "NOT_FOUND" || !strings.Contains(e.Message, `did you mean "campaign"`) {
			t.Errorf("a misspelled name: %v", e)
		}
	})
}

func TestByName_KeepsTheWorkflowsJobTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 1)
		w := c.StartWorker(sdk.WorkerConfig{}, campaign("v1", sdk.JobTimeout(time.Minute)))
		time.Sleep(time.Second)
		_ = w.Stop()
		ids := []string{startByName(t, c.Client(), "campaign").Id, triggerByName(t, c.Client(), true)}
		time.Sleep(2 * time.Minute)
		for _, id := range ids {
			if job, err := c.Client().Status(t.Context(), id); job.GetError().GetType() != "fanfold.Timeout" {
				t.Errorf("got %v, %v", job, err)
			}
		}
	})
}

type warningLog chan string

func (l warningLog) Write(line []byte) (int, error) {
	if strings.Contains(string(line), "is not announced") {
		l <- string(line)
	}
	return len(line), nil
}

func TestByName_AScopedWorkerStaysInItsQueues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 1)
		useToken := func(by *sdk.Client, q *apiv1.CreateTokenRequest) {
			var secret string
			secret, q.Sha256 = wire.NewSecret()
			if _, err := rpc(by, apiv1connect.FanfoldClient.CreateToken, q); err != nil {
				t.Fatal(err)
			}
			c.ConfigureClients(func(cfg *sdk.ClientConfig) { cfg.Token = secret })
		}
		useToken(c.Client(), &apiv1.CreateTokenRequest{Name: "root", Role: "admin"})
		admin := c.NewClient("admin")
		c.StartWorker(sdk.WorkerConfig{}, campaign("v1"))
		time.Sleep(time.Second)
		useToken(admin, &apiv1.CreateTokenRequest{Name: "guest", Role: "work", Namespaces: []string{"default"}, Queues: []string{"guest"}})
		for queue, want := range map[string]string{"default": "is scoped to", "guest": "it would replace one in other queues"} {
			warnings := make(warningLog, 1)
			c.StartWorker(sdk.WorkerConfig{Queues: map[string]int{"guest": 1}, Logger: slog.New(slog.NewTextHandler(warnings, nil))}, campaign("v2", sdk.Queue(queue)))
			time.Sleep(time.Second)
			if len(warnings) == 0 || !strings.Contains(<-warnings, want) || releaseOf(t, admin, startByName(t, admin, "campaign").Id) != "v1" {
				t.Errorf("the graph in queue %s was not rejected with %q", queue, want)
			}
		}
	})
}
