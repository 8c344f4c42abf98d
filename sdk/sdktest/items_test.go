package sdktest_test

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/testrun"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

// TestEach_ShortItemsTravelTogetherWhateverFails: the leader dies twice, connections break, a worker is gone, and some items fail at first.
func TestEach_ShortItemsTravelTogetherWhateverFails(t *testing.T) {
	testrun.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		items := sdktest.Sized(2_000, 4_000)
		faultEvery := items * 7 / 40
		c := sdktest.NewCluster(t, 3)
		client := c.Client()
		var l line
		c.ConfigureClients(l.through)
		var mu sync.Mutex
		seen, n := map[int]bool{}, 0
		reached := make(chan int, 100)
		short := sdk.NewTask("items.short", func(_ context.Context, in int) (int, error) {
			if in%16 == 0 {
				time.Sleep(50 * time.Microsecond)
			}
			mu.Lock()
			defer mu.Unlock()
			n++
			if n%faultEvery == 0 {
				reached <- n
			}
			if in%1009 == 0 && !seen[in] {
				seen[in] = true
				return 0, errors.New("not at first")
			}
			return in, nil
		}, sdk.Retry(sdk.RetryPolicy{MaxAttempts: 3}))
		add := sdk.NewTask("items.add", func(_ context.Context, in []int) (sum int, _ error) {
			for _, v := range in {
				sum += v
			}
			return sum, nil
		})
		all := sdk.NewWorkflow("items.all", func(list sdk.Ref[[]int]) sdk.Ref[int] { return sdk.Fold(sdk.Each(list, short), add) })
		var workers []*sdktest.Worker
		for range 3 {
			workers = append(workers, c.StartWorker(sdk.WorkerConfig{Queues: map[string]int{"default": 2}}, all))
		}
		in, want := make([]int, items), 0
		for i := range in {
			in[i] = i
			want += i
		}
		job, err := all.Submit(t.Context(), client, in)
		if err != nil {
			t.Fatal(err)
		}
		for i, fault := range []func(){
			func() { l.breakAll() },
			func() { workers[0].Isolate() },
			func() { _ = c.Restart(c.KillLeader()) },
			func() { l.breakAll() },
			func() { _ = c.Restart(c.KillLeader()) },
		} {
			select {
			case <-reached:
				fault()
			case <-time.After(time.Minute):
				t.Fatalf("fault %d never came", i)
			}
		}
		if got, err := job.Await(t.Context()); err != nil || got != want {
			t.Errorf("the sum is %d (%v), want %d", got, err, want)
		}
		hashes, err := c.StateHashes(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for id, h := range hashes {
			if h != hashes[c.Leader()] {
				t.Errorf("node %s has another state than the leader", id)
			}
		}
	})
}
