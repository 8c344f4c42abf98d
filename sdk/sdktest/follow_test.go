package sdktest_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/durable"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

const lastCount = 20

var (
	counted = sdk.NewView[int]("counted")
	// Both publish the numbers up to lastCount, each after a pause.
	countingTask = sdk.NewTask("counting-task", func(ctx context.Context, pause time.Duration) (int, error) {
		return publishCounts(ctx, func() { time.Sleep(pause) })
	})
	countingFunction = durable.Define("counting-function", func(ctx context.Context, pause time.Duration) (int, error) {
		return publishCounts(ctx, func() { durable.Sleep(ctx, pause) })
	})
)

func publishCounts(ctx context.Context, pause func()) (int, error) {
	for n := 1; n <= lastCount; n++ {
		pause()
		if err := counted.Publish(ctx, n); err != nil {
			return 0, err
		}
	}
	return 0, nil
}

func startCounting(t *testing.T, c *sdktest.Cluster, unit *sdk.Task[time.Duration, int], pause time.Duration) string {
	c.StartWorker(sdk.WorkerConfig{}, unit)
	return must(unit.Submit(t.Context(), c.Client(), pause))(t).ID()
}

// followCounts follows a job to its end, and checks that the values rise up to the last one.
func followCounts(t *testing.T, client *sdk.Client, id string, each func(sdk.Seen[int])) (all []int) {
	last := 0
	for seen, err := range counted.Follow(t.Context(), client, id) {
		if err != nil || seen.Value <= last {
			t.Errorf("after %v, got %d, %v", all, seen.Value, err)
		}
		last = seen.Value
		all = append(all, last)
		if each != nil {
			each(seen)
		}
	}
	if last != lastCount {
		t.Errorf("the values %v lack the last one", all)
	}
	return all
}

// onWatch is an interceptor that may change each WatchJob request.
type onWatch func(*apiv1.WatchJobRequest)

func (f onWatch) install(cfg *sdk.ClientConfig) { cfg.Interceptors = append(cfg.Interceptors, f) }

func (onWatch) WrapUnary(next connect.UnaryFunc) connect.UnaryFunc { return next }

func (onWatch) WrapStreamingHandler(next connect.StreamingHandlerFunc) connect.StreamingHandlerFunc {
	return next
}

func (f onWatch) WrapStreamingClient(next connect.StreamingClientFunc) connect.StreamingClientFunc {
	return func(ctx context.Context, spec connect.Spec) connect.StreamingClientConn {
		return watchedConn{next(ctx, spec), f}
	}
}

type watchedConn struct {
	connect.StreamingClientConn
	see onWatch
}

func (c watchedConn) Send(m any) error {
	if q, ok := m.(*apiv1.WatchJobRequest); ok {
		q = proto.CloneOf(q)
		c.see(q)
		m = q
	}
	return c.StreamingClientConn.Send(m)
}

func TestFollow_SkipsOnlyWhatIsReplacedWithinTheInterval(t *testing.T) {
	for _, unit := range []*sdk.Task[time.Duration, int]{countingTask, countingFunction} {
		for _, pause := range []time.Duration{20 * time.Millisecond, 60 * time.Millisecond, time.Minute} {
			synctest.Test(t, func(t *testing.T) {
				c := sdktest.NewCluster(t, 1)
				got := followCounts(t, c.Client(), startCounting(t, c, unit, pause), func(seen sdk.Seen[int]) {
					if late := time.Since(seen.At); late > 51*time.Millisecond {
						t.Errorf("%s: value %d took %v of virtual time", unit.Name(), seen.Value, late)
					}
				})
				want := min(lastCount, int(lastCount*pause/(50*time.Millisecond)))
				if len(got) < want || len(got) > want+2 {
					t.Errorf("%s with a pause of %v: got %v, want %d values", unit.Name(), pause, got, want)
				}
			})
		}
	}
}

func TestFollow_FollowersShareAStreamButNotTheirFate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 1)
		var streams atomic.Int64
		c.ConfigureClients(onWatch(func(*apiv1.WatchJobRequest) { streams.Add(1) }).install)
		id := startCounting(t, c, countingTask, time.Second)
		var followers sync.WaitGroup
		followers.Go(func() { // opens the stream, and gives up
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
			defer cancel()
			var last error
			for _, err := range counted.Follow(ctx, c.Client(), id) {
				last = err
			}
			if !errors.Is(last, context.DeadlineExceeded) {
				t.Errorf("the first follower ended with %v", last)
			}
		})
		time.Sleep(100 * time.Millisecond)
		followers.Go(func() {
			got := followCounts(t, c.Client(), id, func(sdk.Seen[int]) { time.Sleep(time.Minute) })
			if !slices.Equal(got, []int{1, lastCount}) {
				t.Errorf("the slow follower got %v", got)
			}
		})
		for range 50 {
			followers.Go(func() {
				if got := followCounts(t, c.Client(), id, nil); len(got) != lastCount {
					t.Errorf("got %v", got)
				}
			})
		}
		followers.Wait()
		if n := streams.Load(); n != 1 {
			t.Errorf("the client opened %d streams", n)
		}
	})
}

func TestFollow_ALateFollowerNeverGoesBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 1)
		id := startCounting(t, c, countingTask, 10*time.Millisecond)
		var followers sync.WaitGroup
		for range 2 * lastCount { // the last ones find the job finished
			read := must(counted.Read(t.Context(), c.Client(), id))(t)
			followers.Go(func() {
				if got := followCounts(t, c.Client(), id, nil); got[0] < read.Value {
					t.Errorf("after reading %d, got %v", read.Value, got)
				}
			})
			time.Sleep(7 * time.Millisecond)
		}
		followers.Wait()
	})
}

func TestFollow_ManyClientsOfOneJobGetFewerValues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 1)
		id := startCounting(t, c, countingTask, 20*time.Millisecond)
		var followers sync.WaitGroup
		for range 200 {
			followers.Go(func() {
				if got := followCounts(t, c.NewClient("browser"), id, nil); len(got) > 6 {
					t.Errorf("got %v, want one value in 100 ms", got)
				}
			})
		}
		followers.Wait()
	})
}

func TestFollow_SurvivesAFailover(t *testing.T) {
	for _, lose := range []func(*sdktest.Cluster){
		func(c *sdktest.Cluster) { c.KillLeader() },
		func(c *sdktest.Cluster) { c.Partition(c.Leader()) },
	} {
		synctest.Test(t, func(t *testing.T) {
			c := sdktest.NewCluster(t, 3)
			followCounts(t, c.Client(), startCounting(t, c, countingTask, time.Second), func(seen sdk.Seen[int]) {
				if seen.Value == 3 {
					// The task must have the response to its Publish first. It would otherwise publish
					// 3 again, and the loss of a second leader would leave no majority.
					synctest.Wait()
					lose(c)
				}
			})
		})
	}
}

func TestFollow_AViewBelongsToOneJob(t *testing.T) {
	parent := durable.Define("parent", func(ctx context.Context, pause time.Duration) (int, error) {
		return durable.Call(ctx, countingTask, pause)
	})
	inStep := durable.Define("in-step", func(ctx context.Context, pause time.Duration) (int, error) {
		return durable.Step(ctx, "count", func(ctx context.Context) (int, error) {
			return publishCounts(ctx, func() { time.Sleep(pause) })
		})
	})
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 1)
		c.StartWorker(sdk.WorkerConfig{}, countingTask)
		id := startCounting(t, c, parent, time.Second)
		time.Sleep(time.Second)
		var followers sync.WaitGroup
		children := 0
		for child, err := range c.Client().List(t.Context(), sdk.JobFilter{PartOf: id}) {
			childID := must(child, err)(t).GetId()
			followers.Go(func() { followCounts(t, c.Client(), childID, nil) })
			children++
		}
		for seen, err := range counted.Follow(t.Context(), c.Client(), id) {
			t.Errorf("the parent's follower got %v, %v", seen, err)
		}
		followers.Wait()
		if children != 1 {
			t.Errorf("the job has %d children", children)
		}
		if got := followCounts(t, c.Client(), startCounting(t, c, inStep, time.Second), nil); len(got) != lastCount {
			t.Errorf("from a step, got %v", got)
		}
	})
}

func TestFollow_EndsWithOneError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 1)
		waiting := must(countingTask.Submit(t.Context(), c.Client(), 0))(t).ID()
		for id, want := range map[string]error{sdk.NewJobID(): sdk.ErrNotFound, waiting: sdk.ErrClosed} {
			client := c.NewClient("browser")
			time.AfterFunc(time.Second, func() { client.Close() })
			var got []error
			for _, err := range counted.Follow(t.Context(), client, id) {
				got = append(got, err)
			}
			if len(got) != 1 || !errors.Is(got[0], want) {
				t.Errorf("got %v, want %v", got, want)
			}
		}
	})
}
