package sdktest_test

import (
	"context"
	"runtime/metrics"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

// switches returns how often a goroutine of this process has been scheduled.
func switches() (n uint64) {
	sample := []metrics.Sample{{Name: "/sched/latencies:seconds"}}
	metrics.Read(sample)
	for _, c := range sample[0].Value.Float64Histogram().Counts {
		n += c
	}
	return n
}

// An idle cluster does almost no work, so a test can cover days of virtual time.
func TestCluster_DaysCostNothing(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		synctest.Test(t, func(t *testing.T) {
			c := sdktest.NewCluster(t, nodes)
			c.StartWorker(sdk.WorkerConfig{}, slowSquare)
			before := switches()
			days := sdktest.Sized[uint64](1, 3)
			time.Sleep(time.Duration(days) * 24 * time.Hour)
			if n := switches() - before; n > 250_000*days*uint64(nodes)/3 { // about one per second and node
				t.Errorf("%d nodes: goroutines were woken %d times in %d days without work", nodes, n, days)
			}
		})
	}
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
