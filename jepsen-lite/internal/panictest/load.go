//go:build chaos

package panictest

import (
	"context"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/fanfold/fanfold/jepsen-lite/internal/wait"
	"github.com/fanfold/fanfold/sdk"
)

const submitters = 16

var (
	increment = sdk.NewTask("increment", func(_ context.Context, n int) (int, error) { return n + 1, nil })
	healthy   = workflow("healthy")
)

// workflow returns a workflow that involves commands, a timer and grants. Its name decides whether
// one of them panics.
func workflow(name string) *sdk.Workflow[int, int] {
	return sdk.NewWorkflow(name, func(in sdk.Ref[int]) sdk.Ref[int] {
		return sdk.Then(sdk.Then(in, increment), increment, sdk.Delay(time.Millisecond))
	})
}

// load holds the statistics of the healthy jobs.
type load struct {
	mu      sync.Mutex
	jobs    int
	slowest time.Duration // from submission to result
}

// underLoad calls the given function while it continuously runs healthy jobs, each of which must
// succeed.
func underLoad(ctx context.Context, client *sdk.Client, during func(context.Context) error) (*load, error) {
	l := new(load)
	g, ctx := errgroup.WithContext(ctx)
	over := make(chan struct{})
	for range submitters {
		g.Go(func() error {
			for n := 0; ; n++ {
				select {
				case <-over:
					return nil
				default:
				}
				if err := l.runJob(ctx, client, n); err != nil {
					return err
				}
			}
		})
	}
	g.Go(func() error {
		defer close(over)
		return during(ctx)
	})
	return l, g.Wait()
}

func (l *load) runJob(ctx context.Context, client *sdk.Client, n int) error {
	began := time.Now()
	job, err := healthy.Submit(ctx, client, n)
	if err != nil {
		return fmt.Errorf("%w: a healthy job was not accepted: %w", ErrViolated, err)
	}
	if got, err := job.Await(ctx); err != nil || got != n+2 {
		return fmt.Errorf("%w: healthy job %s returned %d, %v; want %d", ErrViolated, job.ID(), got, err, n+2)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.jobs, l.slowest = l.jobs+1, max(l.slowest, time.Since(began))
	return nil
}

// pause lets the load run for a while.
func pause(ctx context.Context) error {
	if !wait.Sleep(ctx, time.Second) {
		return context.Cause(ctx)
	}
	return nil
}
