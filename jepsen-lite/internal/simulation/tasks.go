package simulation

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/fanfold/fanfold/sdk"
)

// tasks holds the task definitions that workers run. An attempt's outcome depends on the seed, the
// task's key and the attempt's number.
type tasks struct {
	seed uint64

	mu       sync.Mutex // guards what follows
	attempts map[string]int

	chain                   *sdk.Workflow[string, string]
	spread                  *sdk.Workflow[int, int]
	step, limited, stubborn *sdk.Task[string, string]
}

// retryForever is a retry policy that faults cannot exhaust.
var retryForever = sdk.Retry(sdk.RetryPolicy{MaxAttempts: 10_000, CrashLimit: 10_000, First: 50 * time.Millisecond, Cap: time.Second})

const limitedTask = "sim.limited"

func newTasks(seed uint64) *tasks {
	t := &tasks{seed: seed, attempts: map[string]int{}}
	echo := func(ctx context.Context, in string) (string, error) { return in, t.attempt(ctx) }
	t.step = sdk.NewTask("sim.step", echo, retryForever)
	t.limited = sdk.NewTask(limitedTask, echo, retryForever)
	t.stubborn = sdk.NewTask("sim.stubborn", func(ctx context.Context, in string) (string, error) {
		if t.count("stubborn "+in) == 0 {
			return "", sdk.Permanent(errors.New("injected permanent failure"))
		}
		return in, t.attempt(ctx)
	}, retryForever)
	items := sdk.NewTask("sim.items", func(ctx context.Context, n int) ([]int, error) {
		all := make([]int, n)
		for i := range all {
			all[i] = i + 1
		}
		return all, t.attempt(ctx)
	}, retryForever)
	square := sdk.NewTask("sim.square", func(ctx context.Context, n int) (int, error) { return n * n, t.attempt(ctx) }, retryForever)
	total := sdk.NewTask("sim.total", func(ctx context.Context, all []int) (sum int, _ error) {
		for _, n := range all {
			sum += n
		}
		return sum, t.attempt(ctx)
	}, retryForever)
	t.chain = sdk.NewWorkflow("sim.chain", func(in sdk.Ref[string]) sdk.Ref[string] {
		return sdk.Then(sdk.Then(sdk.Then(in, t.step), t.step), t.step)
	})
	t.spread = sdk.NewWorkflow("sim.spread", func(n sdk.Ref[int]) sdk.Ref[int] {
		return sdk.Fold(sdk.Each(sdk.Then(n, items), square, sdk.MaxParallel(5)), total, sdk.FanIn(3))
	})
	return t
}

func (t *tasks) units() []sdk.Registrable {
	return []sdk.Registrable{t.chain, t.spread, t.limited, t.stubborn}
}

// squares returns the expected result of the spread workflow.
func squares(n int) int { return n * (n + 1) * (2*n + 1) / 6 }

// count returns the number of earlier calls with the same key.
func (t *tasks) count(key string) int {
	t.mu.Lock()
	defer t.mu.Unlock()
	n := t.attempts[key]
	t.attempts[key]++
	return n
}

// attempt simulates the work of a handler. It sleeps for a random time, and sometimes fails, panics
// or snoozes.
func (t *tasks) attempt(ctx context.Context) error {
	key := sdk.Key(ctx) // starts with the job ID, which is random
	if op := sdk.Headers(ctx)["sim-op"]; op != "" {
		key = op + key[strings.IndexByte(key, '/'):]
	}
	n := t.count(key)
	d := newRand(t.seed, fmt.Sprintf("attempt %s %d", key, n))
	took := time.Duration(d.IntN(60)) * time.Millisecond
	if d.IntN(12) == 0 {
		took = time.Duration(d.IntN(3000)) * time.Millisecond // longer than some leases
	}
	deaf := d.IntN(3) == 0
	select {
	case <-time.After(took):
	case <-ctx.Done():
		if !deaf {
			return context.Cause(ctx)
		}
		time.Sleep(took)
	}
	switch d.IntN(30) {
	case 0:
		return errors.New("injected failure")
	case 1:
		panic("injected panic")
	case 2:
		return sdk.Snooze(200 * time.Millisecond)
	case 3:
		return sdk.RetryAfter(errors.New("later"), 300*time.Millisecond)
	}
	return nil
}
