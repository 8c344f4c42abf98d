package sdktest_test

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

// TestSilentLeader_IsLeftAsSoonAsAnotherLeads: by submissions, workers and who waits, and not after their timeouts. The time is virtual.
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
