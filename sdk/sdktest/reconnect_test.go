package sdktest_test

import (
	"context"
	"net"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

// line is a client's dialer, whose connections can all be broken at once.
type line struct {
	mu    sync.Mutex
	conns []net.Conn
}

func (l *line) through(cfg *sdk.ClientConfig) {
	dial := cfg.Dialer
	cfg.Dialer = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err == nil {
			l.mu.Lock()
			defer l.mu.Unlock()
			l.conns = append(l.conns, conn)
		}
		return conn, err
	}
}

func (l *line) breakAll() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, conn := range l.conns {
		conn.Close()
	}
	l.conns = nil
}

// TestWorker_ThatReconnectsLosesNoTaskAndNoResult: its connections break again and again, while tasks run, end and are granted.
func TestWorker_ThatReconnectsLosesNoTaskAndNoResult(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 3)
		client := c.Client()
		var l line
		c.ConfigureClients(l.through)
		nap := sdk.NewTask("nap", func(_ context.Context, ms int) (int, error) {
			time.Sleep(time.Duration(ms) * time.Millisecond)
			return ms, nil
		})
		c.StartWorker(sdk.WorkerConfig{Queues: map[string]int{"default": 4}}, nap)
		c.StartWorker(sdk.WorkerConfig{Queues: map[string]int{"default": 4}}, nap)
		var jobs []*sdk.Job[int]
		for i := range 40 {
			job, err := nap.Submit(t.Context(), client, 10+i*100)
			if err != nil {
				t.Fatal(err)
			}
			jobs = append(jobs, job)
		}
		for range 20 {
			time.Sleep(700 * time.Millisecond)
			l.breakAll()
		}
		for i, job := range jobs {
			if got, err := job.Await(t.Context()); got != 10+i*100 || err != nil {
				t.Errorf("job %d: %d, %v", i, got, err)
			}
		}
		n, err := c.Counters(t.Context())
		if err != nil || n.Crashes != 0 || n.Stale != 0 || n.SessionsLost != 0 || n.Grants != 40 || n.Completions != 40 {
			t.Errorf("%v, %v", n, err)
		}
	})
}

// TestWorker_ThatCrashesLeavesNothingBehind: what it held goes elsewhere in about a second, and new
// tasks at once.
func TestWorker_ThatCrashesLeavesNothingBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 3)
		running := make(chan bool, 2)
		task := sdk.NewTask("first", func(ctx context.Context, hold bool) (bool, error) {
			running <- true
			if hold {
				<-ctx.Done()
			}
			return hold, ctx.Err()
		})
		dying := c.NewClient("dying")
		w := sdk.NewWorker(dying, sdk.WorkerConfig{})
		w.Register(task)
		dead := make(chan error)
		go func() { dead <- w.Run(t.Context()) }()
		if _, err := task.Submit(t.Context(), c.Client(), true); err != nil {
			t.Fatal(err)
		}
		<-running
		dying.Close() // its connections end, as those of a killed process do
		<-dead
		synctest.Wait()
		begin := time.Now()
		c.StartWorker(sdk.WorkerConfig{Queues: map[string]int{"default": 2}}, task)
		next, err := task.Submit(t.Context(), c.Client(), false)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := next.Await(t.Context()); err != nil || time.Since(begin) > time.Second/2 {
			t.Errorf("after %v: %v", time.Since(begin), err)
		}
		<-running
		<-running
		if d := time.Since(begin); d > 2*time.Second {
			t.Errorf("what the dead worker held began again after %v", d)
		}
	})
}

// A former leader forwards every call, so no error tells an idle client that it should move.
func TestClient_LeavesANodeThatNoLongerLeads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 3)
		must(square.Submit(t.Context(), c.Client(), 1))(t)
		former := c.KillLeader()
		leader := c.Leader()
		if err := c.Restart(former); err != nil {
			t.Fatal(err)
		}
		time.Sleep(3 * time.Second)
		must(square.Submit(t.Context(), c.Client(), 2))(t)
		time.Sleep(100 * time.Millisecond)
		err := c.Client().Call(t.Context(), func(ctx context.Context, api apiv1connect.FanfoldClient) error {
			res, err := api.ClusterStatus(ctx, &apiv1.ClusterStatusRequest{Brief: true})
			if err == nil && res.NodeId != leader {
				t.Errorf("the client calls %s, and the leader is %s", res.NodeId, leader)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	})
}

// Submissions, workers and waiters all move to the new leader without waiting for their timeouts.
func TestSilentLeader_IsLeftAsSoonAsAnotherLeads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 3)
		echo := sdk.NewTask("echo", func(_ context.Context, n int) (int, error) { return n, nil })
		ctx, stop := context.WithCancel(t.Context())
		var working sync.WaitGroup
		defer working.Wait()
		defer stop()
		client := c.NewClient("caller")
		worker := sdk.NewWorker(c.NewClient("doer"), sdk.WorkerConfig{})
		worker.Register(echo)
		working.Go(func() {
			if err := worker.Run(ctx); err != nil {
				t.Error(err)
			}
		})
		run := func() {
			job, err := echo.Submit(ctx, client, 7)
			if err != nil {
				t.Fatal(err)
			}
			if got, err := job.Await(ctx); err != nil || got != 7 {
				t.Fatalf("%d, %v", got, err)
			}
		}
		run()
		old := c.Leader()
		c.Partition(old)
		c.Cut(old, "caller")
		c.Cut(old, "doer")
		began := time.Now()
		run()
		if took := time.Since(began); took > 1200*time.Millisecond {
			t.Errorf("a task took %v", took)
		}
		c.Heal()
	})
}
