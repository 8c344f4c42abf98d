package sdktest_test

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

func attemptsOf(t *testing.T, client *sdk.Client, job string) (all []string) {
	t.Helper()
	for a, err := range client.Attempts(t.Context(), job, sdk.AttemptFilter{}) {
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, strings.TrimSpace(a.State+" "+a.ErrorType))
	}
	return all
}

func TestOutage_StopsOnlyTasksThatMustNotOverlap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 1)
		client := c.Client()
		var mu sync.Mutex
		starts := map[string]int{}
		work := func(ctx context.Context, name string) (string, error) {
			mu.Lock()
			starts[name]++
			mu.Unlock()
			select {
			case <-ctx.Done():
				return "", ctx.Err()
			case <-time.After(20 * time.Second):
			}
			if strings.HasPrefix(name, "saves") {
				return name, sdk.Save(ctx, 1)
			}
			return name, nil
		}
		plain, limited := sdk.NewTask("plain", work), sdk.NewTask("limited", work)
		undo := sdk.NewTask("undo", func(context.Context, sdk.Undo[string, string]) (bool, error) { return true, nil })
		undoable := sdk.WithUndo(sdk.NewTask("undoable", work), undo)
		saga := sdk.NewWorkflow("saga", func(in sdk.Ref[string]) sdk.Ref[string] { return sdk.Then(in, undoable) })
		child := sdk.NewWorkflow("child", func(in sdk.Ref[string]) sdk.Ref[string] { return sdk.Then(in, plain) })
		parent := sdk.NewWorkflow("parent", func(in sdk.Ref[string]) sdk.Ref[string] { return sdk.ThenJob(in, child) })
		if err := client.SetLimit(t.Context(), sdk.Limit{Scope: sdk.LimitTask, Name: "limited", Kind: sdk.LimitConcurrency, N: 5}); err != nil {
			t.Fatal(err)
		}
		once, unique := sdk.Retry(sdk.RetryPolicy{CrashLimit: 1}), sdk.Unique(sdk.UniqueConfig{})
		ranOnce, lostLease := []string{"SUCCESS"}, []string{"WORKER_LOST fanfold.LeaseLost", "SUCCESS"}
		cases := []struct {
			name     string
			submit   func(context.Context, *sdk.Client, string, ...sdk.SubmitOption) (*sdk.Job[string], error)
			options  []sdk.SubmitOption
			starts   int
			attempts []string // nil: they belong to a child job
			job      *sdk.Job[string]
		}{
			{name: "ordinary", submit: plain.Submit, starts: 1, attempts: ranOnce},
			{name: "saves", submit: plain.Submit, starts: 1, attempts: ranOnce},
			{name: "timeout", submit: plain.With(sdk.Timeout(25 * time.Second)).Submit, starts: 1, attempts: ranOnce},
			{name: "crash limit 1", submit: plain.With(once).Submit, starts: 1, attempts: ranOnce},
			{name: "ordinary child", submit: parent.Submit, starts: 1},
			{name: "limited", submit: limited.Submit, starts: 2, attempts: lostLease},
			{name: "unique", submit: plain.Submit, options: []sdk.SubmitOption{unique}, starts: 2, attempts: lostLease},
			{name: "saga", submit: saga.Submit, starts: 2, attempts: lostLease},
			{name: "child of a unique job", submit: parent.Submit, options: []sdk.SubmitOption{unique}, starts: 2},
			{name: "limited, crash limit 1", submit: limited.With(once).Submit, starts: 1, attempts: lostLease[:1]},
		}
		// A worker gets the first half of the tasks from the stored leases, as it connects, and the
		// second half from the entries that grant them.
		start := func() {
			c.StartWorker(sdk.WorkerConfig{Queues: map[string]int{"default": 32}}, plain, limited, saga, parent)
		}
		cases = append(cases, cases...)
		for i := range cases {
			k := &cases[i]
			if i == len(cases)/2 {
				start()
				synctest.Wait()
			}
			if i < len(cases)/2 {
				k.name += " (stored)"
			}
			var err error
			if k.job, err = k.submit(t.Context(), client, k.name, k.options...); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Second)
		node := c.KillLeader()
		time.Sleep(70 * time.Second)
		if err := c.Restart(node); err != nil {
			t.Fatal(err)
		}
		for _, k := range cases {
			_, err := k.job.Await(t.Context())
			if dies := len(k.attempts) == 1 && k.attempts[0] != "SUCCESS"; errors.Is(err, sdk.ErrJobFailed) != dies || (err != nil && !dies) {
				t.Errorf("%s: %v", k.name, err)
			}
			if got := attemptsOf(t, client, k.job.ID()); k.attempts != nil && !slices.Equal(got, k.attempts) {
				t.Errorf("%s: attempts %q, want %q", k.name, got, k.attempts)
			}
			mu.Lock()
			if starts[k.name] != k.starts {
				t.Errorf("%s: started %d times, want %d", k.name, starts[k.name], k.starts)
			}
			mu.Unlock()
		}
		if n, err := c.Counters(t.Context()); err != nil || n.Crashes != 0 || n.SessionsLost != 0 || n.Stale != 0 {
			t.Errorf("%v, %v", n, err)
		}
	})
}

// workOnly is a connection that fails once broken is set, unless it carries a worker's stream.
type workOnly struct {
	net.Conn
	broken *atomic.Bool
	works  atomic.Bool
}

func (c *workOnly) Write(p []byte) (int, error) {
	if strings.Contains(string(p), "/Work HTTP") && !c.broken.Load() {
		c.works.Store(true)
	}
	if c.broken.Load() && !c.works.Load() {
		return 0, errors.New("connection reset")
	}
	return c.Conn.Write(p)
}

// To a starved worker, every ping fails, and it cannot open another stream in time.
func TestWorker_WhosePingsFailKeepsItsStreamAndItsTasks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 1)
		client := c.Client()
		var broken atomic.Bool
		c.ConfigureClients(func(cfg *sdk.ClientConfig) {
			dial := cfg.Dialer
			cfg.Dialer = func(ctx context.Context, network, address string) (net.Conn, error) {
				conn, err := dial(ctx, network, address)
				if err != nil {
					return nil, err
				}
				return &workOnly{Conn: conn, broken: &broken}, nil
			}
		})
		nap := sdk.NewTask("nap", func(_ context.Context, d time.Duration) (bool, error) { time.Sleep(d); return true, nil })
		c.StartWorker(sdk.WorkerConfig{}, nap)
		synctest.Wait()
		for range 2 {
			job, err := nap.Submit(t.Context(), client, 20*time.Second)
			if err != nil {
				t.Fatal(err)
			}
			broken.Store(true)
			time.Sleep(21 * time.Second)
			if got := attemptsOf(t, client, job.ID()); !slices.Equal(got, []string{"SUCCESS"}) {
				t.Errorf("attempts %q", got)
			}
		}
	})
}

func TestHardTimeout_CancelsATaskWhoseWorkerIsCutOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 1)
		started, ended := make(chan time.Time, 1), make(chan error, 1)
		task := sdk.NewTask("slow", func(ctx context.Context, _ int) (int, error) {
			started <- time.Now()
			<-ctx.Done()
			ended <- context.Cause(ctx)
			return 0, ctx.Err()
		}, sdk.HardTimeout(2*time.Second), sdk.Retry(sdk.RetryPolicy{MaxAttempts: 1}))
		w := c.StartWorker(sdk.WorkerConfig{}, task)
		job := must(task.Submit(t.Context(), c.Client(), 0))(t)
		began := <-started
		w.Isolate()
		if cause := <-ended; !errors.Is(cause, context.DeadlineExceeded) || time.Since(began) != 2*time.Second {
			t.Errorf("canceled after %v: %v", time.Since(began), cause)
		}
		w.Rejoin()
		time.Sleep(time.Minute)
		if got := attemptsOf(t, c.Client(), job.ID()); !slices.Equal(got, []string{"TIMEOUT fanfold.Timeout"}) {
			t.Errorf("attempts: %q", got)
		}
	})
}
