package sdktest_test

import (
	"context"
	"crypto/sha256"
	"runtime/metrics"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/durable"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

// switches estimates how often a goroutine of this process has been scheduled.
func switches() (n uint64) {
	sample := []metrics.Sample{{Name: "/sched/latencies:seconds"}}
	metrics.Read(sample)
	for _, c := range sample[0].Value.Float64Histogram().Counts {
		n += c
	}
	return 8 * n // the runtime records one in eight
}

// An idle cluster does almost no work, so a test can cover years of virtual time.
func TestCluster_DaysCostNothing(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		synctest.Test(t, func(t *testing.T) {
			c := sdktest.NewCluster(t, nodes)
			c.StartWorker(sdk.WorkerConfig{}, slowSquare)
			const days = 30
			job := must(slowSquare.Submit(t.Context(), c.Client(), 3, sdk.RunIn((days+1)*24*time.Hour)))(t)
			var waiting sync.WaitGroup
			defer waiting.Wait()
			waiting.Go(func() { _, _ = job.Await(t.Context()) })
			waiting.Go(func() {
				for _, err := range counted.Follow(t.Context(), c.Client(), job.ID()) {
					t.Errorf("the follower got a value or an error: %v", err)
				}
			})
			time.Sleep(time.Hour) // unused connections close
			before := switches()
			time.Sleep(days * 24 * time.Hour)
			// Fewer than 1,000 are normal. One poll a minute adds 2,880, with the bubble's clock.
			if n := (switches() - before) / days; n > 2500 {
				t.Errorf("%d nodes: goroutines were woken %d times a day without work", nodes, n)
			}
		})
	}
}

// A finished child causes a log entry every hour. Allocations stand in for the cost of those entries,
// which a check of the invariants after each would multiply.
func TestCluster_DaysAfterACallCostLittle(t *testing.T) {
	const hours = 30 * 24
	trial := durable.Define("trial", func(ctx context.Context, n int) (int, error) {
		n, err := durable.Call(ctx, slowSquare, n)
		durable.Sleep(ctx, 3*hours*time.Hour)
		return n, err
	})
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 1)
		c.StartWorker(sdk.WorkerConfig{}, trial, slowSquare)
		job := must(trial.Submit(t.Context(), c.Client(), 3))(t)
		if n := testing.AllocsPerRun(1, func() { time.Sleep(hours * time.Hour) }) / hours; n > 200 {
			t.Errorf("%.0f allocations an hour, where 100 are normal", n)
		}
		if got := must(job.Await(t.Context()))(t); got != 9 {
			t.Errorf("got %d", got)
		}
	})
}

// A stream without a token ends on time, although it has not polled for tokens for a day.
func TestCluster_AfterAQuietDayTheFirstTokenEndsStreams(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 1)
		job := must(slowSquare.Submit(t.Context(), c.Client(), 3))(t)
		api := must(c.Client().At("node1:7400"))(t)
		ctx, cancel := context.WithTimeout(t.Context(), 24*time.Hour+6*time.Second)
		defer cancel()
		stream := must(api.WatchJob(ctx, &apiv1.WatchJobRequest{Id: job.ID()}))(t)
		defer stream.Close()
		time.Sleep(24*time.Hour + time.Second)
		created := time.Now()
		hash := sha256.Sum256([]byte("secret"))
		token := &apiv1.CreateTokenRequest{Name: "first", Role: "admin", Sha256: hash[:]}
		must(api.CreateToken(ctx, token))(t)
		for stream.Receive() {
		}
		if took := time.Since(created); took != 4*time.Second {
			t.Errorf("the stream ended after %v, not at its next check: %v", took, stream.Err())
		}
	})
}

// Failover takes its usual time, although Raft's own timeouts are a day long.
func TestCluster_AfterAQuietDayALeaderIsMissedAsSoonAsEver(t *testing.T) {
	for name, lose := range map[string]func(c *sdktest.Cluster, leader string){
		"killed":  (*sdktest.Cluster).Kill,
		"cut off": func(c *sdktest.Cluster, leader string) { c.Partition(leader) },
	} {
		synctest.Test(t, func(t *testing.T) {
			c := sdktest.NewCluster(t, 3)
			c.StartWorker(sdk.WorkerConfig{}, slowSquare)
			first := c.Leader()
			time.Sleep(24 * time.Hour)
			lose(c, first)
			lost := time.Now()
			if got := result(t, must(slowSquare.Submit(t.Context(), c.Client(), 3))(t)); got != 9 {
				t.Errorf("got %d", got)
			}
			if took := time.Since(lost); took < time.Second || took > 5*time.Second {
				t.Errorf("leader %s: a task of a second was done after %v", name, took)
			}
			if second := c.Leader(); second == first {
				t.Errorf("leader %s: %s still leads", name, first)
			}
			c.Heal()
			if name == "killed" {
				if err := c.Restart(first); err != nil {
					t.Fatal(err)
				}
			}
			time.Sleep(24 * time.Hour)
			sameHashes(t, c, 3)
		})
	}
}

// Leases expire on time, although heartbeats have been paused for a day.
func TestCluster_AfterAQuietDayAWorkerIsMissedAsSoonAsEver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 1)
		began, lost := make(chan string, 3), make(chan time.Time, 3)
		task := sdk.NewTask("stays", func(ctx context.Context, quick bool) (int, error) {
			began <- ""
			if quick {
				return 1, nil
			}
			<-ctx.Done()
			lost <- time.Now()
			return 0, context.Cause(ctx)
		})
		first := c.StartWorker(sdk.WorkerConfig{}, task)
		time.Sleep(24 * time.Hour)
		must(task.Submit(t.Context(), c.Client(), false, sdk.Unique(sdk.UniqueConfig{})))(t) // must not overlap
		<-began
		time.Sleep(24 * time.Hour)
		c.StartWorker(sdk.WorkerConfig{}, task)
		time.Sleep(time.Hour)
		first.Isolate()
		cut := time.Now()
		<-began // the other worker has it
		if took := time.Since(cut); took < 10*time.Second || took > 16*time.Second {
			t.Errorf("the task was given to another worker after %v; a lease has 15 s", took)
		}
		if took := (<-lost).Sub(cut); took < 10*time.Second || took > 15*time.Second {
			t.Errorf("the worker has stopped its task after %v", took)
		}
		first.Rejoin()
		time.Sleep(24 * time.Hour)
		if got := result(t, must(task.Submit(t.Context(), c.Client(), true))(t)); got != 1 {
			t.Errorf("got %d", got)
		}
	})
}
