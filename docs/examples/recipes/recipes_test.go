//go:build full

package recipes

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

func inCluster(t *testing.T, test func(t *testing.T, c *sdktest.Cluster)) {
	synctest.Test(t, func(t *testing.T) { test(t, sdktest.NewCluster(t, 1)) })
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func TestCounter(t *testing.T) {
	inCluster(t, func(t *testing.T, c *sdktest.Cluster) {
		worker := c.StartWorker(sdk.WorkerConfig{}, Counter)
		if total := must(count(t.Context(), c.Client(), "visits", 5)); total != 5 {
			t.Errorf("the total is %d", total)
		}
		if _, err := count(t.Context(), c.Client(), "visits", -1); !errors.As(err, new(*sdk.RejectedError)) {
			t.Errorf("a negative number: %v", err)
		}
		_ = worker.Stop()
		c.StartWorker(sdk.WorkerConfig{}, Counter)
		if total := must(count(t.Context(), c.Client(), "visits", 2)); total != 7 {
			t.Errorf("on another worker, the total is %d", total)
		}
	})
}

func TestShow(t *testing.T) {
	inCluster(t, func(t *testing.T, c *sdktest.Cluster) {
		c.StartWorker(sdk.WorkerConfig{}, Show)
		job := must(Show.Submit(t.Context(), c.Client(), 5))
		if left := must(reserve(t.Context(), c.Client(), job.ID(), 3)); left != 2 {
			t.Errorf("%d seats are left", left)
		}
		_, err := reserve(t.Context(), c.Client(), job.ID(), 3)
		if rejected, ok := errors.AsType[*sdk.RejectedError](err); !ok || rejected.Message != "only 2 seats are left" {
			t.Errorf("too many seats: %v", err)
		}
		must(reserve(t.Context(), c.Client(), job.ID(), 2))
		must(job.Await(t.Context()))
	})
}

func TestDeploy(t *testing.T) {
	inCluster(t, func(t *testing.T, c *sdktest.Cluster) {
		c.StartWorker(sdk.WorkerConfig{}, Deploy, Migrate.Bind(func(ctx context.Context, db string) (string, error) { return db, sleep(ctx, time.Minute) }))
		began := time.Now()
		for _, job := range []*sdk.Job[string]{
			must(Deploy.Submit(t.Context(), c.Client(), "a")), must(Deploy.Submit(t.Context(), c.Client(), "a")),
			must(migrateInOrder(t.Context(), c.Client(), "a")), must(Deploy.Submit(t.Context(), c.Client(), "b")),
		} {
			must(job.Await(t.Context()))
		}
		if took := time.Since(began).Round(time.Minute); took != 3*time.Minute {
			t.Errorf("three migrations of one database and one of another took %v of virtual time", took)
		}
	})
}

func TestOrder(t *testing.T) {
	inCluster(t, func(t *testing.T, c *sdktest.Cluster) {
		var apologies atomic.Int32
		c.StartWorker(sdk.WorkerConfig{}, Order,
			Process.Bind(func(ctx context.Context, d string) (string, error) { return d, sleep(ctx, must(time.ParseDuration(d))) }),
			Apologize.Bind(func(context.Context, string) (string, error) { apologies.Add(1); return "", nil }))
		for want, d := range []string{"1m", "61m"} {
			if got := must(must(Order.Submit(t.Context(), c.Client(), d)).Await(t.Context())); got != d || int(apologies.Load()) != want {
				t.Errorf("after %s: the result %q and %d apologies", d, got, apologies.Load())
			}
		}
	})
}

func TestConvert(t *testing.T) {
	inCluster(t, func(t *testing.T, c *sdktest.Cluster) {
		encoding := make(chan struct{})
		host := func(name string) *sdktest.Worker {
			return c.StartWorker(sdk.WorkerConfig{Queues: map[string]int{"default": 4, name: 1}}, Convert,
				Download.Bind(func(_ context.Context, url string) (File, error) { return File{name, url}, nil }),
				Encode.Bind(func(ctx context.Context, f File) (string, error) {
					if name == "lost" {
						close(encoding)
						return "", sleep(ctx, time.Hour)
					}
					return f.Queue + " on " + name, nil
				}))
		}
		lost := host("lost")
		job := must(Convert.Submit(t.Context(), c.Client(), "film"))
		<-encoding
		lost.Isolate()
		host("other")
		if got := must(job.Await(t.Context())); got != "other on other" {
			t.Errorf("encoded the file of %s", got)
		}
		lost.Rejoin()
	})
}
