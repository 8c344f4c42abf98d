package sdktest_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

type workerLog struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *workerLog) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *workerLog) count(s string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.text.String(), s)
}

func (l *workerLog) logger() *slog.Logger { return slog.New(slog.NewTextHandler(l, nil)) }

type nilError struct{ text string }

func (e *nilError) Error() string { return e.text }

type cyclicError struct{}

func (e cyclicError) Error() string { return "cyclic" }
func (e cyclicError) Unwrap() error { return e }

type repanicError struct{}

func (e repanicError) Error() string { panic(e) }

type panickyResult struct{}

func (panickyResult) MarshalJSON() ([]byte, error) { panic("in MarshalJSON") }

func TestWorker_SurvivesAndLogsWhateverAHandlerReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		errs := []error{(*nilError)(nil), fmt.Errorf("x: %w", (*fs.PathError)(nil)), sdk.Permanent((*nilError)(nil)), cyclicError{}, repanicError{}}
		odd := sdk.NewTask("odd", func(_ context.Context, i int) (any, error) {
			switch {
			case i < len(errs):
				return nil, errs[i]
			case i == len(errs):
				return panickyResult{}, nil
			case i == len(errs)+1:
				panic(repanicError{})
			}
			return nil, errors.New("plain")
		}, sdk.NoRetry())
		c, log := sdktest.NewCluster(t, 1), new(workerLog)
		c.StartWorker(sdk.WorkerConfig{Logger: log.logger()}, odd)
		for i := range 30 {
			job, err := odd.Submit(t.Context(), c.Client(), i)
			if err != nil {
				t.Fatal(err)
			}
			var failed *sdk.JobError
			if _, err := job.Await(t.Context()); !errors.As(err, &failed) || strings.Contains(err.Error(), "crash") {
				t.Errorf("case %d: %v", i, err)
			}
		}
		if p, f, d := log.count("task panicked"), log.count("task attempt failed"), log.count("task is dead"); p != 6 || f != 10 || d != 10 {
			t.Errorf("logged %d panics, %d failures and %d dead tasks, want 6, and 10 each by the rate limit", p, f, d)
		}
	})
}

func TestWorker_StuckHandlerKeepsItsSlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls atomic.Int32
		release := make(chan struct{})
		deaf := sdk.NewTask("deaf", func(context.Context, int) (int, error) {
			if calls.Add(1) == 1 {
				<-release
			}
			return 1, nil
		}, sdk.Timeout(time.Second), sdk.Retry(sdk.RetryPolicy{First: time.Second}))
		c, log := sdktest.NewCluster(t, 1), new(workerLog)
		ctx, stop := context.WithCancel(t.Context())
		w, ended := sdk.NewWorker(c.Client(), sdk.WorkerConfig{Queues: map[string]int{"default": 1}, Logger: log.logger()}), make(chan error)
		w.Register(deaf)
		go func() { ended <- w.Run(ctx) }()
		job, err := deaf.Submit(t.Context(), c.Client(), 1)
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Minute)
		if calls.Load() != 1 || !errors.Is(w.Healthy(), sdk.ErrStuck) || log.count("worker is stuck") != 1 {
			t.Errorf("%d calls on one slot; health: %v", calls.Load(), w.Healthy())
		}
		close(release)
		if _, err := job.Await(t.Context()); err != nil || calls.Load() != 2 || w.Healthy() != nil {
			t.Errorf("after the handler has returned: %v, %d calls, health: %v", err, calls.Load(), w.Healthy())
		}
		stop()
		<-ended
	})
}

func TestWorker_StuckHandlerCountsAgainstConcurrencyLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls atomic.Int32
		release := make(chan struct{})
		deaf := sdk.NewTask("deaf", func(context.Context, int) (int, error) {
			calls.Add(1)
			<-release
			return 1, nil
		}, sdk.Timeout(time.Second), sdk.Retry(sdk.RetryPolicy{First: time.Second}))
		c := sdktest.NewCluster(t, 1)
		if err := c.Client().SetLimit(t.Context(), sdk.Limit{Scope: sdk.LimitTask, Name: "deaf", Kind: sdk.LimitConcurrency, N: 2}); err != nil {
			t.Fatal(err)
		}
		c.StartWorker(sdk.WorkerConfig{Slots: 10, Logger: new(workerLog).logger()}, deaf)
		jobs, err := sdk.SubmitBatch(t.Context(), c.Client(), deaf, []int{1, 2, 3})
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Minute)
		if calls.Load() != 2 {
			t.Errorf("%d handlers run under a limit of 2", calls.Load())
		}
		close(release)
		for _, job := range jobs {
			if _, err := job.Await(t.Context()); err != nil {
				t.Error(err)
			}
		}
	})
}

func TestWorker_ExitsWhenStuck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		defer close(release)
		deaf := sdk.NewTask("deaf", func(context.Context, int) (int, error) { <-release; return 1, nil }, sdk.HardTimeout(time.Second))
		c := sdktest.NewCluster(t, 1)
		w := sdk.NewWorker(c.Client(), sdk.WorkerConfig{Slots: 1, ExitWhenStuck: true, Logger: new(workerLog).logger()})
		w.Register(deaf)
		if _, err := deaf.Submit(t.Context(), c.Client(), 1); err != nil {
			t.Fatal(err)
		}
		ctx, stop := context.WithTimeout(t.Context(), time.Minute)
		defer stop()
		if err := w.Run(ctx); !errors.Is(err, sdk.ErrStuck) {
			t.Errorf("Run returned %v", err)
		}
	})
}

func TestDefaults_HoldForASubmitterThatOnlyKnowsTheName(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		seen := make(chan string, 10)
		mail := sdk.NewTask("mail", func(ctx context.Context, _ int) (int, error) {
			seen <- fmt.Sprint(sdk.Info(ctx).Queue, " ", !sdk.Info(ctx).Deadline.IsZero())
			return 0, errors.New("no")
		}, sdk.Queue("mail"), sdk.NoRetry(), sdk.Timeout(time.Minute))
		c := sdktest.NewCluster(t, 1)
		c.StartWorker(sdk.WorkerConfig{}, mail)
		time.Sleep(time.Second)
		byName := sdk.Declare[int, int]("mail")
		inner := sdk.NewWorkflow("inner", func(in sdk.Ref[int]) sdk.Ref[int] { return sdk.Then(in, byName) })
		outer := sdk.NewWorkflow("outer", func(in sdk.Ref[int]) sdk.Ref[int] { return sdk.ThenJob(in, inner) })
		for i, one := range []struct {
			unit sdk.Submittable[int, int]
			opts []sdk.SubmitOption
			want string
		}{
			{byName, nil, "mail true"},
			{outer, nil, "mail true"},
			{byName, []sdk.SubmitOption{sdk.Queue("default")}, "default true"},
			{byName, []sdk.SubmitOption{sdk.Timeout(0)}, "mail false"},
			{mail.With(sdk.Timeout(0)), nil, "mail false"},
			{outer, []sdk.SubmitOption{sdk.Timeout(0)}, "mail false"},
		} {
			job, err := one.unit.Submit(t.Context(), c.Client(), i, one.opts...)
			if err != nil {
				t.Fatal(err)
			}
			_, _ = job.Await(t.Context())
			if got := <-seen; got != one.want || len(seen) > 0 {
				t.Fatalf("case %d: ran as %q and %d times more, want once as %q", i, got, len(seen), one.want)
			}
		}
	})
}

func TestExplain_AwaitOnTheLastSlotIsADeadlock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		children := make(chan string, 1)
		child := sdk.NewTask("child", func(context.Context, int) (int, error) { return 1, nil })
		parent := sdk.NewTask("parent", func(ctx context.Context, n int) (int, error) {
			job, err := child.Submit(ctx, sdk.ClientOf(ctx), n)
			if err != nil {
				return 0, err
			}
			children <- job.ID()
			return job.Await(ctx)
		})
		c := sdktest.NewCluster(t, 1)
		c.StartWorker(sdk.WorkerConfig{Queues: map[string]int{"default": 1}}, parent, child)
		job, err := parent.Submit(t.Context(), c.Client(), 1)
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(3 * time.Second)
		for _, id := range []string{job.ID(), <-children} {
			if e, err := c.Client().Explain(t.Context(), id); err != nil || e.GetReasons()[0].GetCode() != "DEADLOCK" {
				t.Errorf("%v, %v", e, err)
			}
		}
	})
}
