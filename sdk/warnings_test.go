package sdk_test

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/durable"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

func TestAwait_SaysThatNoWorkerCanRunTheJob(t *testing.T) {
	missing := sdk.Declare[int, int]("missing")
	inner := sdk.NewWorkflow("inner", func(n sdk.Ref[int]) sdk.Ref[int] { return sdk.Then(n, missing) })
	outer := sdk.NewWorkflow("outer", func(n sdk.Ref[int]) sdk.Ref[int] { return sdk.ThenJob(n, inner) })
	const reason = "no connected worker runs task missing in queue default"
	inCluster(t, func(t *testing.T, c *sdktest.Cluster) {
		logged := new(logText)
		c.ConfigureClients(func(cfg *sdk.ClientConfig) { cfg.Logger = logged.logger() })
		await := func(u sdk.Submittable[int, int], timeout time.Duration) error {
			job, err := u.Submit(t.Context(), c.Client(), 0)
			if err != nil {
				return err
			}
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			_, err = job.Await(ctx)
			return err
		}
		err := await(missing, time.Second)
		wantEqual(t, errors.Is(err, context.DeadlineExceeded), true)
		wantText(t, err, reason)
		wantEqual(t, logged.String(), "")

		var all sync.WaitGroup
		for range 10 {
			all.Go(func() { wantText(t, await(outer, time.Minute), reason) })
		}
		time.Sleep(10 * time.Second)
		wantEqual(t, strings.Count(logged.String(), reason), 1)
		all.Wait()
		wantEqual(t, strings.Count(logged.String(), reason), 1)

		// A reason that has passed is not blamed.
		all.Go(func() { wantEqual(t, strings.Contains(fmt.Sprint(await(missing, time.Minute)), "worker"), false) })
		time.Sleep(3 * time.Second)
		c.StartWorker(sdk.WorkerConfig{}, missing.Bind(func(context.Context, int) (int, error) { return 0, sdk.Snooze(time.Hour) }))
		all.Wait()
	})
}

// In 0.2, compensations and child jobs ran in the queue "default", whatever their workflow's queue.
func TestAwait_NamesAnInheritedQueueWithoutWorkers(t *testing.T) {
	render := identity[int]("render")
	fail := sdk.NewTask("fail", func(context.Context, int) (int, error) { return 0, sdk.Permanent(errors.New("no")) })
	unbook := func(context.Context, sdk.Undo[int, int]) (int, error) { return 0, nil }
	saga := func(undo *sdk.Task[sdk.Undo[int, int], int]) *sdk.Workflow[int, int] {
		return sdk.NewWorkflow("saga", func(n sdk.Ref[int]) sdk.Ref[int] {
			return sdk.Then(sdk.Then(n, sdk.WithUndo(render, undo)), fail)
		}, sdk.Queue("gpu"))
	}
	parent := func(child *sdk.Workflow[int, int]) *sdk.Workflow[int, int] {
		return sdk.NewWorkflow("parent", func(n sdk.Ref[int]) sdk.Ref[int] { return sdk.ThenJob(n, child) }, sdk.Queue("gpu"))
	}
	mail, undo := identity[int]("mail"), sdk.NewTask("unbook", unbook)
	notify := func(n sdk.Ref[int]) sdk.Ref[int] { return sdk.Then(n, mail) }
	inCluster(t, func(t *testing.T, c *sdktest.Cluster) {
		logged := new(logText)
		c.ConfigureClients(func(cfg *sdk.ClientConfig) { cfg.Logger = logged.logger() })
		c.StartWorker(sdk.WorkerConfig{}, mail, undo)
		c.StartWorker(sdk.WorkerConfig{Queues: map[string]int{"gpu": 1}}, render, fail)
		await := func(w *sdk.Workflow[int, int]) error {
			ctx, cancel := context.WithTimeout(t.Context(), 6*time.Second)
			defer cancel()
			job, err := w.Submit(ctx, c.Client(), 1)
			check(t, err)
			_, err = job.Await(ctx)
			return err
		}
		const reason = "no connected worker runs task unbook in queue gpu"
		err := await(saga(undo))
		wantEqual(t, errors.Is(err, sdk.ErrJobFailed), true)
		wantText(t, err, "failed at step fail: no; its compensation cannot proceed", reason)
		wantEqual(t, strings.Count(logged.String(), reason), 1)
		wantText(t, await(parent(saga(undo))), reason)
		wantText(t, await(parent(sdk.NewWorkflow("notify", notify))), "no connected worker runs task mail in queue gpu")

		wantText(t, await(saga(sdk.NewTask("unbook", unbook, sdk.Queue("default")))), "its steps were compensated")
		check(t, await(parent(sdk.NewWorkflow("notify", notify, sdk.Queue("default")))))
	})
}

func TestAwait_ManyClientsTogetherExamineFewJobs(t *testing.T) {
	const clients = 200
	missing := sdk.Declare[int, int]("missing")
	inCluster(t, func(t *testing.T, c *sdktest.Cluster) {
		var examined atomic.Int32
		count := connect.UnaryInterceptorFunc(func(next connect.UnaryFunc) connect.UnaryFunc {
			return func(ctx context.Context, req connect.AnyRequest) (connect.AnyResponse, error) {
				if req.Spec().Procedure == apiv1connect.FanfoldExplainTaskProcedure {
					examined.Add(1)
				}
				return next(ctx, req)
			}
		})
		c.ConfigureClients(func(cfg *sdk.ClientConfig) { cfg.Interceptors = []connect.Interceptor{count} })
		job, err := missing.Submit(t.Context(), c.Client(), 0)
		if err != nil {
			t.Fatal(err)
		}
		var all sync.WaitGroup
		for i := range clients {
			all.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), 17*time.Second)
				defer cancel()
				_, err := c.NewClient(fmt.Sprint("client", i)).AwaitRaw(ctx, job.ID())
				wantText(t, err, "no connected worker")
			})
		}
		all.Wait()
		wantEqual(t, int(examined.Load()), 2*clients) // after 2 s and 10 s
	})
}

func TestWorker_LogsMistakesInRegistration(t *testing.T) {
	inCluster(t, func(t *testing.T, c *sdktest.Cluster) {
		logged := new(logText)
		w := sdk.NewWorker(c.Client(), sdk.WorkerConfig{Logger: logged.logger()})
		first := sdk.NewTask("twice", func(context.Context, int) (int, error) { return 1, nil })
		w.Register(first, identity[int]("twice"))
		err := w.Run(t.Context())
		wantText(t, err, "registered twice", "from sdk/warnings_test.go:", "and sdk/workflow_types_test.go:")
		wantText(t, logged, "worker cannot start", "registered twice")

		w = sdk.NewWorker(c.Client(), sdk.WorkerConfig{Logger: logged.logger()})
		w.Register(first)
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- w.Run(ctx) }()
		synctest.Wait()
		w.Register(identity[int]("late"))
		wantText(t, logged, "Register was called after Run", "at=sdk/warnings_test.go:")
		stop()
		check(t, <-ended)
	})
}

// logOf runs a job and returns its log.
func logOf[Out any](t *testing.T, u sdk.Submittable[int, Out], in int, more ...sdk.Registrable) (text string) {
	inCluster(t, func(t *testing.T, c *sdktest.Cluster) {
		c.StartWorker(sdk.WorkerConfig{}, append(more, u)...)
		job, err := u.Submit(t.Context(), c.Client(), in)
		check(t, err)
		_, err = job.Await(t.Context())
		check(t, err)
		text = strings.Join(jobLog(t, c, job.ID()), "\n")
	})
	return text
}

func TestOnce_ARetryDoesNotRepeatAName(t *testing.T) {
	task := sdk.NewTask("loop", func(ctx context.Context, n int) (int, error) {
		for range n {
			if _, err := sdk.Once(ctx, "charge", func(context.Context) (bool, error) { return true, nil }); err != nil {
				return 0, err
			}
		}
		if n == 1 && sdk.Info(ctx).Attempt == 1 {
			return 0, errors.New("a retry is no repetition")
		}
		return n, nil
	})
	wantEqual(t, logOf(t, task, 1), "")
}

func TestBuild_WarnsAboutAClosure(t *testing.T) {
	add := func(k int) *sdk.Task[int, int] {
		return sdk.NewTask("add", func(_ context.Context, n int) (int, error) { return n + k, nil })
	}
	registered := add(0)
	plan := sdk.NewTask("plan", func(_ context.Context, k int) (sdk.Plan[int], error) {
		task := registered
		if k != 0 {
			task = add(k)
		}
		return sdk.Build("p", 0, func(in sdk.Ref[int]) sdk.Ref[int] { return sdk.Then(in, task) })
	})
	w := sdk.NewWorkflow("w", func(in sdk.Ref[int]) sdk.Ref[int] { return sdk.Expand(in, plan) })
	wantText(t, logOf(t, w, 7, registered), "declared inside the planning handler", "planned=add", "warnings_test.go:")
	wantEqual(t, logOf(t, w, 0, registered), "")
}

func TestCheck_NamesTheRealCause(t *testing.T) {
	notify := says[sdk.Pair[string, int]]("notify")
	check(t, sdk.Check("outer", func(in sdk.Ref[int]) sdk.Ref[string] {
		user := sdk.Then(in, says[int]("load"))
		wantText(t, sdk.Check("branch", func(n sdk.Ref[int]) sdk.Ref[string] { return sdk.Then(sdk.Zip(user, n), notify) }),
			"warnings_test.go:", "has a Ref of workflow outer: a nested workflow can use only its own input")
		wantText(t, sdk.Check("branch", func(sdk.Ref[int]) sdk.Ref[string] { return user }), "warnings_test.go:", "belongs to workflow outer")
		return user
	}))
	_ = sdk.Check("outer", func(in sdk.Ref[int]) sdk.Ref[int] {
		wantText(t, sdk.Check("branch", func(cond sdk.Ref[bool]) sdk.Ref[string] { return sdk.If(cond, in, says[int]("a"), says[int]("b")) }),
			"warnings_test.go:", "a Ref belongs to workflow outer")
		return in
	})
	wantText(t, sdk.Check("w", func(in sdk.Ref[int]) sdk.Ref[string] {
		a := sdk.Then(in, says[int]("a"))
		sdk.FirstOf([]sdk.Ref[string]{a})
		return a
	}), "the result of FirstOf or SomeOf is not used")
}

func TestSubmit_NamesTheRealCause(t *testing.T) {
	inCluster(t, func(t *testing.T, c *sdktest.Cluster) {
		task, client := says[int]("task"), c.NewClient("other")
		_, err := task.Submit(t.Context(), client, 0, sdk.JobID("order-7"))
		wantText(t, err, "use JobKey")
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		_, err = task.Submit(ctx, client, 0)
		wantEqual(t, fmt.Sprint(err), "sdk: submit: context canceled")
		client.Close()
		_, err = task.Submit(t.Context(), client, 0)
		wantEqual(t, fmt.Sprint(err), "sdk: submit: client closed")
	})
}

// The values are published in one millisecond, and nothing else about the job changes.
func TestFollow_YieldsTheLastValue(t *testing.T) {
	view := sdk.NewView[int]("n")
	inCluster(t, func(t *testing.T, c *sdktest.Cluster) {
		seen := make(chan int)
		task := sdk.NewTask("count", func(ctx context.Context, _ int) (int, error) {
			for n := range 3 {
				if err := view.Publish(ctx, n); err != nil {
					return 0, err
				}
				wantEqual(t, <-seen, n)
			}
			return 0, view.Publish(ctx, 3)
		})
		c.StartWorker(sdk.WorkerConfig{}, task)
		job, err := task.Submit(t.Context(), c.Client(), 0)
		check(t, err)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		defer close(seen)
		last := 0
		for s, err := range view.Follow(ctx, c.Client(), job.ID()) {
			check(t, err)
			last = s.Value
			if last < 3 {
				seen <- last
			}
		}
		wantEqual(t, last, 3)
	})
}

func TestDurations_WarnOfAMissingUnit(t *testing.T) {
	warnings := captureWarnings(t)
	sdk.RunIn(time.Hour)
	sdk.RunIn(0)
	wantEqual(t, warnings.String(), "")
	sdk.RunIn(3600)
	signal := sdk.NewSignal[int]("never")
	sdktest.Run(t, durable.Define("hasty", func(ctx context.Context, _ int) (int, error) {
		durable.Sleep(ctx, 30)
		_, _ = durable.Receive(ctx, signal, 60)
		return 0, nil
	}), 0)
	for _, want := range []string{"RunIn duration=3.6µs", "Sleep duration=30ns", "Receive duration=60ns"} {
		wantEqual(t, strings.Count(warnings.String(), want+" at=sdk/warnings_test.go:"), 1)
	}
}

func TestAwait_NamesTheErrorOfATaskThatBacksOff(t *testing.T) {
	flaky := sdk.NewTask("flaky", func(context.Context, int) (int, error) {
		return 0, sdk.RetryAfter(errors.New("bank unavailable"), time.Hour)
	})
	inCluster(t, func(t *testing.T, c *sdktest.Cluster) {
		c.StartWorker(sdk.WorkerConfig{}, flaky)
		logged := new(logText)
		c.ConfigureClients(func(cfg *sdk.ClientConfig) { cfg.Logger = logged.logger() })
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		job, err := flaky.Submit(ctx, c.Client(), 0)
		check(t, err)
		_, err = job.Await(ctx)
		wantEqual(t, errors.Is(err, context.DeadlineExceeded), true)
		wantText(t, err, "bank unavailable")
		wantEqual(t, logged.String(), "")
	})
}

func TestNewClient_FailsIfItWouldIgnoreTheEnvironment(t *testing.T) {
	noDial := func(context.Context, string, string) (net.Conn, error) {
		t.Error("the client dials without a call")
		return nil, net.ErrClosed
	}
	for _, c := range []struct {
		variable  string
		addresses []string
		want      int
	}{
		{variable: "a.invalid:7400", want: 1},
		{variable: "127.0.0.1:7402", want: 1},
		{variable: "a.invalid:7400", addresses: []string{"b.invalid:7400"}},
		{variable: "a.invalid:7400,127.0.0.1:7400"},
		{variable: "http://localhost:7400"},
		{variable: ""},
	} {
		t.Setenv("FANFOLD_ADDR", c.variable)
		client, err := sdk.NewClient(sdk.ClientConfig{Addresses: c.addresses, Dialer: noDial})
		if err == nil {
			client.Close()
		}
		if strings.Count(fmt.Sprint(err), "sdk.FromEnv") != c.want {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}
