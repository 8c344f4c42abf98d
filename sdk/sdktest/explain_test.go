package sdktest_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

// codes are the reasons of an explanation, with the texts for messages.
func codes(t *testing.T, client *sdk.Client, id string, opts ...sdk.ExplainOption) (list string, e *sdk.Explanation) {
	t.Helper()
	e, err := client.Explain(t.Context(), id, opts...)
	if err != nil {
		t.Fatal(err)
	}
	var all []string
	for _, r := range e.Reasons {
		all = append(all, r.Code)
		t.Logf("%s %s: %s %s", e.Step, e.State, r.Code, r.Text)
	}
	return strings.Join(all, " "), e
}

// TestExplain_SaysWhatATaskWaitsFor follows a job of two steps and a map, from having no worker to
// its end.
func TestExplain_SaysWhatATaskWaitsFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 3)
		client := c.Client()
		fail := make(chan error, 1)
		gate := make(chan struct{})
		first := sdk.NewTask("first", func(ctx context.Context, n int) ([]int, error) {
			sdk.Progress(ctx, 3, 9, "files")
			select {
			case err := <-fail:
				return nil, err
			case <-gate:
				return []int{1, 2, 3}, nil
			}
		}, sdk.Retry(sdk.RetryPolicy{First: time.Minute, Jitter: -1}))
		item := sdk.NewTask("item", func(ctx context.Context, n int) (int, error) { <-ctx.Done(); return 0, context.Cause(ctx) }, sdk.Queue("other"))
		two := sdk.NewWorkflow("two", func(n sdk.Ref[int]) sdk.Ref[[]int] { return sdk.Each(sdk.Then(n, first), item, sdk.MaxParallel(2)) })
		expect := func(want, has string, id string, opts ...sdk.ExplainOption) *sdk.Explanation {
			t.Helper()
			got, e := codes(t, client, id, opts...)
			if got != want || !strings.Contains(e.Reasons[0].Text, has) {
				t.Errorf("got %s (%s), want %s with %q", got, e.Reasons[0].Text, want, has)
			}
			return e
		}

		later, err := two.Submit(t.Context(), client, 1, sdk.StartAt(time.Now().Add(time.Hour)))
		if err != nil {
			t.Fatal(err)
		}
		if e := expect("SCHEDULED", "not due", later.ID()); time.Until(time.UnixMilli(e.Reasons[0].UntilMs)).Round(time.Second) != time.Hour {
			t.Errorf("until %v", e.Reasons[0].UntilMs)
		}
		job, err := two.Submit(t.Context(), client, 1)
		if err != nil {
			t.Fatal(err)
		}
		expect("NO_WORKER", "no connected worker runs task first", job.ID())
		expect("BLOCKED", "first (PENDING)", job.ID(), sdk.OfStep("item"))
		expect("BLOCKED", "first (PENDING)", job.ID(), sdk.OfItem("item", 2))
		elsewhere := c.StartWorker(sdk.WorkerConfig{Queues: map[string]int{"wrong": 1}}, first)
		synctest.Wait()
		expect("NO_WORKER", "in other queues: "+elsewhere.Host, job.ID())
		busy, err := two.Submit(t.Context(), client, 1)
		if err != nil {
			t.Fatal(err)
		}
		w := c.StartWorker(sdk.WorkerConfig{Queues: map[string]int{"default": 1}}, first)
		time.Sleep(2 * time.Second)
		if e := expect("RUNNING", "on worker "+w.Host, job.ID()); e.Reasons[0].GetProgress().GetNote() != "files" || e.Reasons[0].SinceMs == 0 {
			t.Errorf("running: %v", e)
		}
		if e := expect("NO_FREE_SLOT", "all 1 slots", busy.ID()); e.Reasons[0].Position != 1 {
			t.Errorf("position %d", e.Reasons[0].Position)
		}
		fail <- errors.New("disk full")
		synctest.Wait()
		if e := expect("RETRY", "disk full", job.ID(),
			sdk.OfStep("first")); time.Until(time.UnixMilli(e.Reasons[0].UntilMs)).Round(time.Second) != time.Minute {
			t.Errorf("until %v", e.Reasons[0].UntilMs)
		}
		close(gate)
		time.Sleep(2 * time.Minute)
		expect("NO_WORKER", "task item in queue other", job.ID())
		expect("NOT_MADE NO_WORKER", "2 items", job.ID(), sdk.OfItem("item", 2))
		c.StartWorker(sdk.WorkerConfig{Queues: map[string]int{"other": 10}}, item)
		time.Sleep(time.Second)
		expect("PARALLEL RUNNING", "2 items of the step are active", job.ID())
		expect("PARALLEL", "2 items", job.ID(), sdk.OfItem("item", 2))
		expect("RUNNING", "attempt 1", job.ID(), sdk.OfItem("item", 1))
		expect("DONE", "succeeded", job.ID(), sdk.OfStep("first"))
		if _, err := client.Explain(t.Context(), job.ID(), sdk.OfItem("item", 3)); !errors.Is(err, sdk.ErrNotFound) {
			t.Errorf("an item that is not there: %v", err)
		}
		if err := job.Cancel(t.Context(), "enough"); err != nil {
			t.Fatal(err)
		}
		expect("JOB_ENDED CANCELED", "enough", job.ID())

		leader := c.Leader()
		for _, id := range c.Nodes() {
			if id != leader {
				c.Kill(id)
			}
		}
		time.Sleep(10 * time.Second)
		if e := expect("NO_QUORUM SCHEDULED", "no leader", later.ID()); !e.Stale {
			t.Error("an old state is not said to be one")
		}
	})
}

// explained checks the codes of an explanation and a part of its first sentence, and returns the first reason.
func explained(t *testing.T, client *sdk.Client, id, want, has string) *apiv1.Reason {
	t.Helper()
	got, e := codes(t, client, id)
	if got != want || !strings.Contains(e.Reasons[0].Text, has) {
		t.Errorf("got %s (%s), want %s with %q", got, e.Reasons[0].Text, want, has)
	}
	return e.Reasons[0]
}

// in returns the duration until a time in an explanation.
func in(ms int64) time.Duration {
	return time.Until(time.UnixMilli(ms)).Round(100 * time.Millisecond)
}

// The explanation covers a limit with the task's position and due time, a rate-limited handler and
// a paused queue. The next leader gives the same.
func TestExplain_SaysWhichLimitOrPauseHoldsATask(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 3)
		client, ctx := c.Client(), t.Context()
		limit := sdk.Limit{Scope: sdk.LimitQueue, Name: "narrow", PerPartition: true, Kind: sdk.LimitRate, N: 1, Period: time.Minute}
		if err := client.SetLimit(ctx, limit); err != nil {
			t.Fatal(err)
		}
		mail := sdk.NewTask("mail", func(context.Context, int) (int, error) { return 0, nil }, sdk.Queue("narrow"))
		slow := sdk.NewTask("slow", func(context.Context, int) (int, error) {
			return 0, sdk.RateLimited(errors.New("429"), 10*time.Minute)
		}, sdk.Queue("api"))
		held := sdk.NewTask("held", func(context.Context, int) (int, error) { return 0, nil }, sdk.Queue("night"))
		one := sdk.NewTask("one", func(ctx context.Context, _ int) (int, error) { <-ctx.Done(); return 0, context.Cause(ctx) }, sdk.Queue("single"))
		c.StartWorker(sdk.WorkerConfig{Queues: map[string]int{"narrow": 4, "api": 4, "night": 4, "single": 4}}, mail, slow, held, one)
		submit := func(task *sdk.Task[int, int], opts ...sdk.SubmitOption) string {
			t.Helper()
			job, err := task.Submit(ctx, client, 1, opts...)
			if err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			return job.ID()
		}

		submit(mail, sdk.Partition("acme")) // takes the first turn
		second, third := submit(mail, sdk.Partition("acme")), submit(mail, sdk.Partition("acme"))
		if r := explained(t, client, second, "LIMIT_FULL",
			"queue narrow in partition acme is at its rate limit of 1 attempts per 1m0s"); r.Position != 1 || in(r.UntilMs) != time.Minute {
			t.Errorf("the second is at place %d and waits %v", r.Position, in(r.UntilMs))
		}
		if r := explained(t, client, third, "LIMIT_FULL", "queue narrow"); r.Position != 2 || r.Queue != "narrow" {
			t.Errorf("the third is at place %d of %s", r.Position, r.Queue)
		}

		if err := client.SetLimit(ctx, sdk.Limit{Scope: sdk.LimitTask, Name: "one", Kind: sdk.LimitConcurrency, N: 1}); err != nil {
			t.Fatal(err)
		}
		submit(one)
		if r := explained(t, client, submit(one), "LIMIT_FULL",
			"task one is at its concurrency limit of 1 running attempts"); r.UntilMs != 0 || r.Position != 1 {
			t.Errorf("a concurrency limit: place %d, until %d", r.Position, r.UntilMs)
		}

		limited := submit(slow)
		time.Sleep(time.Second)
		if r := explained(t, client, limited, "RATE_LIMITED", "a handler of task slow"); in(r.UntilMs) < 9*time.Minute {
			t.Errorf("paused for %v more", in(r.UntilMs))
		}

		if err := client.SetQueue(ctx, "night", sdk.QueueSettings{}); err != nil {
			t.Fatal(err)
		}
		if err := client.PauseQueue(ctx, "night"); err != nil {
			t.Fatal(err)
		}
		paused := submit(held)
		explained(t, client, paused, "QUEUE_PAUSED", "queue night is paused")

		failover(t, c)
		time.Sleep(3 * time.Second) // the worker reconnects
		explained(t, client, paused, "QUEUE_PAUSED", "queue night is paused")
		explained(t, client, limited, "RATE_LIMITED", "a handler of task slow")
		if r := explained(t, client, third, "LIMIT_FULL", "queue narrow"); r.Position != 2 {
			t.Errorf("place %d after the failover", r.Position)
		}
	})
}

// TestExplain_SaysWhichKeyHoldsAJob: keep-latest names the job to wait for, debounce the time of its start.
func TestExplain_SaysWhichKeyHoldsAJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 3)
		client, ctx := c.Client(), t.Context()
		gate := make(chan struct{})
		index := sdk.NewTask("index", func(context.Context, int) (int, error) { <-gate; return 0, nil })
		after := sdk.NewTask("after", func(context.Context, int) (int, error) { return 0, nil })
		flow := sdk.NewWorkflow("reindex", func(n sdk.Ref[int]) sdk.Ref[int] { return sdk.Then(sdk.Then(n, index), after) })
		c.StartWorker(sdk.WorkerConfig{}, flow)
		submit := func(opts ...sdk.SubmitOption) *sdk.Job[int] {
			t.Helper()
			job, err := flow.Submit(ctx, client, 1, opts...)
			if err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			return job
		}
		first := submit(sdk.KeepLatest("catalogue"))
		latest := submit(sdk.KeepLatest("catalogue"))
		if r := explained(t, client, latest.ID(), "KEEP_LATEST", `only one job runs at a time for key "catalogue"`); r.Job != first.ID() {
			t.Errorf("it waits for %q, and should for %q", r.Job, first.ID())
		}
		if got, _ := codes(t, client, latest.ID(), sdk.OfStep("after")); got != "BLOCKED KEEP_LATEST" {
			t.Errorf("the second step: %s", got)
		}
		quiet := submit(sdk.Debounce("search", 20*time.Second, time.Minute))
		time.Sleep(15 * time.Second)
		submit(sdk.Debounce("search", 20*time.Second, time.Minute))
		if r := explained(t, client, quiet.ID(), "DEBOUNCE", `key "search" has had no submission for 20000 ms`); in(r.UntilMs) != 20*time.Second {
			t.Errorf("it starts in %v", in(r.UntilMs))
		}
		explained(t, client, submit(sdk.RunIn(time.Hour)).ID(), "SCHEDULED", "not due")
		close(gate)
		for _, job := range []*sdk.Job[int]{first, latest, quiet} {
			if _, err := job.Await(ctx); err != nil {
				t.Error(err)
			}
			explained(t, client, job.ID(), "JOB_ENDED DONE", "SUCCESS")
		}
	})
}
