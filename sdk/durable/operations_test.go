package durable_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/durable"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

func TestStep_RunsOnceAndHasItsOwnKey(t *testing.T) {
	inWorld(t, func(w *world) {
		var starts atomic.Int32
		f := durable.Define("f", func(ctx context.Context, _ int) (time.Duration, error) {
			starts.Add(1)
			began := durable.Now(ctx)
			for range 3 {
				w.step(ctx, "charge")
				sdk.Log(ctx).Info("charged")
				durable.Sleep(ctx, time.Hour)
			}
			return durable.Now(ctx).Sub(began).Truncate(time.Minute), nil
		})
		w.serve(f)
		job := submit(w, f, 0)
		wantResult(w, job, 3*time.Hour)
		w.wantEffects("charge charge charge")
		if w.distinctKeys() != 3 || starts.Load() != 4 {
			w.Errorf("%d keys and %d starts, want 3 and 4", w.distinctKeys(), starts.Load())
		}
		lines := 0
		for _, err := range w.Client().Logs(w.ctx, job.ID(), sdk.LogFilter{}) {
			w.must(err)
			lines++
		}
		if lines != 3 {
			w.Errorf("the log has %d lines, want 3", lines)
		}
	})
}

func TestStep_EachHasAllAttemptsAndItsLastErrorIsRecorded(t *testing.T) {
	inWorld(t, func(w *world) {
		failures := map[string]int{"flaky": 2, "again": 2, "hopeless": 9}
		try := func(ctx context.Context, name string) error {
			_, err := durable.Step(ctx, name, func(ctx context.Context) (int, error) {
				w.note(ctx, fmt.Sprint(name, sdk.Info(ctx).Attempt))
				switch failures[name]--; {
				case name == "permanent":
					return 0, sdk.Permanent(errDeclined)
				case name == "slow":
					<-ctx.Done()
					return 0, ctx.Err()
				case name == "again" && failures[name] >= 0:
					panic("oops")
				case failures[name] >= 0:
					return 0, fmt.Errorf("bank: %w", errDeclined)
				}
				return 1, nil
			})
			return err
		}
		f := durable.Define("f", func(ctx context.Context, _ int) (all []string, _ error) {
			for _, name := range []string{"flaky", "again", "hopeless", "permanent", "slow"} {
				err := try(ctx, name)
				all = append(all, fmt.Sprint(err, " ", errors.Is(err, errDeclined)))
			}
			durable.Sleep(ctx, time.Hour) // so that the result comes from a replay
			return all, nil
		}, sdk.Retry(sdk.RetryPolicy{MaxAttempts: 3, First: time.Second}), sdk.Timeout(time.Minute))
		w.serve(f)
		wantResult(w, submit(w, f, 0), []string{
			"<nil> false", "<nil> false", "step hopeless: bank: declined true", "step permanent: declined true", "step slow: context deadline exceeded false",
		})
		w.wantEffects("flaky1 flaky2 flaky3 again1 again2 again3 hopeless1 hopeless2 hopeless3 permanent1 slow1 slow2 slow3")
		if w.distinctKeys() != 5 {
			w.Errorf("%d keys, want one for each of 5 steps", w.distinctKeys())
		}
	})
}

func TestTimeout_AppliesToEachStep(t *testing.T) {
	f := durable.Define("f", func(ctx context.Context, _ int) (n int, err error) {
		for n < 10 && err == nil {
			n, err = durable.Step(ctx, "work", func(ctx context.Context) (int, error) {
				time.Sleep(8 * time.Second)
				return n + 1, ctx.Err()
			})
		}
		return n, err
	}, sdk.Timeout(10*time.Second), sdk.HeartbeatTimeout(10*time.Second), sdk.NoRetry())
	if got := sdktest.Run(t, f, 0); got != 10 {
		t.Errorf("%d steps have run", got)
	}
}

func TestCall_RunsTasksGraphsAndFunctionsOnOneSlot(t *testing.T) {
	inWorld(t, func(w *world) {
		each := sdk.NewWorkflow("each", func(all sdk.Ref[[]int]) sdk.Ref[[]int] { return sdk.Each(all, double) })
		f := durable.Define("f", func(ctx context.Context, n int) (string, error) {
			a, _ := durable.Call(ctx, double, n)
			b, _ := durable.Call(ctx, each, []int{a, 5})
			c, _ := durable.Call(ctx, nap, 3)
			_, err := durable.Call(ctx, decline, 0)
			_, late := durable.Call(ctx, nap, 60, sdk.JobTimeout(time.Minute))
			var timeout *sdk.JobError
			errors.As(late, &timeout)
			return fmt.Sprint(a, b, c, errors.Is(err, errDeclined), errors.Is(err, sdk.ErrJobFailed), " ", timeout.Type), nil
		})
		graph := sdk.NewWorkflow("graph", func(n sdk.Ref[int]) sdk.Ref[string] { return sdk.Then(sdk.Then(n, double), f) })
		w.StartWorker(sdk.WorkerConfig{Queues: map[string]int{"default": 1}}, graph, each, nap, decline)
		job := submit(w, graph, 1)
		wantResult(w, job, "4 [8 10] 3 true true fanfold.Timeout")
		w.wantJournal(job.ID(), "call:double:SUCCESS call:each:SUCCESS call:nap:SUCCESS call:decline:FAILURE call:nap:FAILURE")
	})
}

func TestAll_WaitsForEveryFuture(t *testing.T) {
	f := durable.Define("f", func(ctx context.Context, _ int) (string, error) {
		began := durable.Now(ctx)
		values, err := durable.All(ctx, durable.Start(ctx, nap, 30), durable.Start(ctx, decline, 0), durable.Start(ctx, nap, 20))
		return fmt.Sprint(values, errors.Is(err, errDeclined), durable.Now(ctx).Sub(began).Truncate(time.Minute)), nil
	})
	if got := sdktest.Run(t, f, 0, sdktest.Register(nap, decline)); got != "[30 0 20] true 30m0s" {
		t.Error(got)
	}
}

func TestFirst_IsWhatHappenedFirstEvenIfTheFunctionLooksLater(t *testing.T) {
	inWorld(t, func(w *world) {
		f := durable.Define("f", func(ctx context.Context, _ int) (order []string, _ error) {
			futures := []durable.Awaitable{
				durable.Start(ctx, nap, 40), durable.After(ctx, 30*time.Minute), durable.Next(ctx, proceed), durable.Start(ctx, nap, 10),
			}
			names := []string{"40", "30", "20", "10"}
			durable.Sleep(ctx, time.Hour)
			for len(futures) > 0 {
				i := durable.First(ctx, futures...)
				order = append(order, names[i])
				futures, names = append(futures[:i], futures[i+1:]...), append(names[:i], names[i+1:]...)
			}
			durable.Sleep(ctx, time.Hour)
			return order, nil
		})
		w.serve(f)
		job := submit(w, f, 0)
		time.Sleep(20 * time.Minute)
		w.send(job.ID(), 1)
		wantResult(w, job, []string{"10", "20", "30", "40"})
	})
}

func TestFirst_LosesNoSignalAndCancelEndsALoser(t *testing.T) {
	inWorld(t, func(w *world) {
		f := durable.Define("f", func(ctx context.Context, _ int) (string, error) {
			slow, abandoned := durable.Start(ctx, nap, 1000), durable.Start(ctx, nap, 2000)
			ticks, got := 0, []int(nil)
			for len(got) < 2 {
				next := durable.Next(ctx, proceed)
				if durable.First(ctx, slow, abandoned, next, durable.After(ctx, time.Hour)) != 2 {
					ticks++
					continue
				}
				r, _ := next.Get(ctx)
				got = append(got, r.Value)
			}
			slow.Cancel(ctx)
			_, err := slow.Get(ctx)
			return fmt.Sprint(ticks, got, errors.Is(err, sdk.ErrJobCanceled)), nil
		})
		w.serve(f)
		job := submit(w, f, 0)
		time.Sleep(150 * time.Minute)
		if got := w.journal(job.ID()).WaitingFor; !strings.HasSuffix(got, "or signal proceed or 1 more") {
			w.Errorf("the function is %s", got)
		}
		w.send(job.ID(), 7)
		w.send(job.ID(), 8)
		wantResult(w, job, "2 [7 8] true")
		if e := w.journal(job.ID()).Entries[1]; e.State != "FAILURE" || w.state(e.Job) != "CANCELED" {
			w.Errorf("the call that the function left running is %s, and its job %s", e.State, w.state(e.Job))
		}
	})
}

func TestReceive_TakesEarlySignalsInOrderAndTimesOut(t *testing.T) {
	inWorld(t, func(w *world) {
		f := durable.Define("f", func(ctx context.Context, _ int) (got []string, _ error) {
			for range 4 {
				n, err := durable.Receive(ctx, proceed, time.Hour)
				got = append(got, fmt.Sprint(n, err != nil, errors.Is(err, durable.ErrTimeout)))
			}
			return got, nil
		})
		job := submit(w, f, 0, sdk.WithSignal(proceed, 1))
		w.must(sdk.NewSignal[string]("proceed").Send(w.ctx, w.Client(), sdk.ToJob(job.ID()), "not a number"))
		w.send(job.ID(), 3)
		w.serve(f)
		wantResult(w, job, []string{"1 false false", "3 false false", "0 true true", "0 true true"})
	})
}

func TestRequest_EachCallerGetsItsReply(t *testing.T) {
	inWorld(t, func(w *world) {
		add := sdk.NewRequest[int, int]("add")
		counter := durable.Define("counter", func(ctx context.Context, total int) (int, error) {
			for range 5 {
				r, err := durable.Next(ctx, add.Signal).Get(ctx)
				if err == nil && r.Value < 0 {
					err = add.Reject(ctx, r, errDeclined)
				} else if err == nil {
					total += r.Value
					err = add.Reply(ctx, r, total)
				}
				if err != nil {
					return 0, err
				}
			}
			return 0, durable.Continue(ctx, total)
		})
		w.serve(counter)
		to := sdk.OrStart(counter, 0, sdk.Unique(sdk.UniqueConfig{Key: "c"}))
		var seen sync.Map
		var callers sync.WaitGroup
		for range 12 {
			callers.Go(func() {
				total, err := add.Call(w.ctx, w.Client(), to, 1)
				if _, twice := seen.LoadOrStore(total, true); err != nil || twice || total < 1 || total > 12 {
					w.Errorf("the reply is %d, %v", total, err)
				}
			})
		}
		callers.Wait()
		time.Sleep(time.Hour) // the next request needs a replay
		if _, err := add.Call(w.ctx, w.Client(), to, -1); !errors.Is(err, errDeclined) {
			w.Errorf("the rejection is %v", err)
		}
		if total, err := add.Call(w.ctx, w.Client(), to, 10); total != 22 {
			w.Errorf("the last reply is %d, %v", total, err)
		}
	})
}

func TestContinue_StartsAnEmptyJournalAndKeepsSignals(t *testing.T) {
	inWorld(t, func(w *world) {
		f := durable.Lenient("f", func(ctx context.Context, got []int) ([]int, error) {
			w.step(ctx, "poll")
			durable.Start(ctx, nap, 1000)
			n, _ := durable.Receive(ctx, proceed, 0)
			durable.Sleep(ctx, time.Hour)
			if got = append(got, n); len(got) < 3 {
				return nil, durable.Continue(ctx, got)
			}
			return got, nil
		})
		job := submit(w, f, nil)
		for n := range 3 {
			w.send(job.ID(), n)
		}
		w.serve(f)
		wantResult(w, job, []int{0, 1, 2})
		w.wantJournal(job.ID(), "input:input:SUCCESS step:poll:SUCCESS call:nap:CANCELED signal:proceed:SUCCESS timer:sleep:SUCCESS")
		for status, err := range w.Client().List(w.ctx, sdk.JobFilter{State: sdk.Running}) {
			w.Errorf("job %v is still running (%v)", status, err)
		}
		if w.distinctKeys() != 3 || w.journal(job.ID()).Run != 2 {
			w.Errorf("%d keys in %d runs", w.distinctKeys(), w.journal(job.ID()).Run+1)
		}
	})
}

func TestValues_MayBeLargeAndAreEncrypted(t *testing.T) {
	inWorld(t, func(w *world) {
		codec, err := sdk.NewAESGCM("k", map[string][]byte{"k": make([]byte, 32)})
		w.must(err)
		w.ConfigureClients(func(cfg *sdk.ClientConfig) { cfg.Codec = codec })
		echo := sdk.NewTask("echo", func(_ context.Context, s string) (string, error) { return s, nil })
		f := durable.Lenient("f", func(ctx context.Context, seed string) (sizes []int, _ error) {
			for _, n := range []int{1, 20_000, 100_000} {
				s, _ := durable.Step(ctx, "make", func(context.Context) (string, error) { return strings.Repeat(seed, n), nil })
				s, _ = durable.Call(ctx, echo, s)
				sizes = append(sizes, strings.Count(s, seed))
			}
			durable.Sleep(ctx, time.Hour)
			if seed == "public" {
				return nil, durable.Continue(ctx, "secret")
			}
			return sizes, nil
		})
		w.serve(f, echo)
		job := submit(w, f, "public")
		wantResult(w, job, []int{1, 20_000, 100_000})
		for _, e := range w.journal(job.ID()).Entries {
			if strings.Contains(string(e.Value), "secret") {
				w.Errorf("entry %d is not encrypted", e.Number)
			}
		}
	})
}

// A client in another language submits a task by its name, perhaps before any worker has said that
// it is a function.
func TestFunction_IsSubmittedByNameAndBound(t *testing.T) {
	inWorld(t, func(w *world) {
		byName := sdk.Declare[int, int]("f")
		f := durable.Define("f", func(context.Context, int) (int, error) { return 0, errors.New("not bound") })
		early := submit(w, byName, 1)
		w.serve(f.Bind(func(ctx context.Context, n int) (int, error) { return durable.Call(ctx, nap, n) }))
		wantResult(w, early, 1)
		wantResult(w, submit(w, byName, 2, sdk.WithSignal(proceed, 1)), 2) // only a function accepts the signal
	})
}

func TestListJournal_Pages(t *testing.T) {
	inWorld(t, func(w *world) {
		f := durable.Define("f", func(ctx context.Context, _ int) (int, error) {
			for range 5 {
				w.step(ctx, "a")
			}
			return 0, nil
		})
		w.serve(f)
		job, plain := submit(w, f, 0), submit(w, double, 0)
		wantResult(w, job, 0)
		for want, q := range map[string]*apiv1.ListJournalRequest{
			"[1 2] true": {PageSize: 2}, "[4 5] false": {After: 3}, "[] false": {After: 1<<64 - 1}, "[3 4 5] true": {Tail: true, PageSize: 3},
			"[5 2] false": {Numbers: []uint64{5, 2}},
		} {
			q.Id = job.ID()
			page, err := w.list(q)
			w.must(err)
			var numbers []uint64
			for _, e := range page.Entries {
				numbers = append(numbers, e.Number)
			}
			if got := fmt.Sprint(numbers, page.More); got != want {
				w.Errorf("%v: %s, want %s", q, got, want)
			}
		}
		for _, q := range []*apiv1.ListJournalRequest{{Id: plain.ID()}, {Id: job.ID(), Step: "g"}, {Id: job.ID(), Numbers: []uint64{6}}} {
			if _, err := w.list(q); !errors.Is(err, sdk.ErrNotFound) {
				w.Errorf("%v: %v", q, err)
			}
		}
	})
}

func TestStepWith_ReplacesThePolicyAndTheTimeout(t *testing.T) {
	inWorld(t, func(w *world) {
		f := durable.Define("f", func(ctx context.Context, _ int) (all []bool, _ error) {
			try := func(name string, opts ...sdk.AnyOption) {
				_, err := durable.StepWith(ctx, name, func(ctx context.Context) (int, error) {
					w.note(ctx, name)
					select {
					case <-time.After(time.Minute):
					case <-ctx.Done():
					}
					return 0, ctx.Err()
				}, opts...)
				all = append(all, err == nil)
			}
			try("long", sdk.Timeout(time.Hour))
			try("once", sdk.NoRetry())
			try("often", sdk.Retry(sdk.RetryPolicy{MaxAttempts: 3, First: time.Minute}))
			try("deadline", sdk.Retry(sdk.RetryPolicy{First: time.Minute, Deadline: 2 * time.Minute}))
			try("plain")
			return all, nil
		}, sdk.Timeout(time.Second), sdk.Retry(sdk.RetryPolicy{MaxAttempts: 2, First: time.Second, Deadline: 30 * time.Second}))
		w.serve(f)
		job := submit(w, f, 0)
		wantResult(w, job, []bool{true, false, false, false, false})
		w.wantEffects("long once often often often deadline deadline plain plain")
		if took := w.journal(job.ID()).Entries[0].TookMs; took != 60_000 {
			w.Errorf("the step of a minute is recorded with %d ms", took)
		}
	})
}

func TestCompleted_YieldsTheSameOrderInEachReplay(t *testing.T) {
	inWorld(t, func(w *world) {
		f := durable.Define("f", func(ctx context.Context, minutes []int) (order []int, _ error) {
			var calls []*durable.Future[int]
			for _, n := range minutes {
				calls = append(calls, durable.Start(ctx, nap, n))
			}
			for i, call := range durable.Completed(ctx, calls[1:]...) {
				n, _ := call.Get(ctx)
				w.step(ctx, fmt.Sprint(n))
				if order = append(order, i); n == 1 {
					durable.Sleep(ctx, 150*time.Second) // two finish meanwhile
				}
			}
			calls[0].Cancel(ctx)
			return order, nil
		})
		w.serve(f)
		job := submit(w, f, []int{4, 5, 3, 0, 1, 2})
		time.Sleep(90 * time.Second)
		w.wantEffects("0 1")
		wantResult(w, job, []int{2, 3, 4, 1, 0})
		w.wantEffects("0 1 2 3 5")
	})
}

func TestLastAttempt_FollowsThePolicyThatApplies(t *testing.T) {
	inWorld(t, func(w *world) {
		attempts := func(n int) sdk.AnyOption { return sdk.Retry(sdk.RetryPolicy{MaxAttempts: n, First: time.Second}) }
		fail := func(ctx context.Context) (int, error) {
			w.note(ctx, fmt.Sprint(sdk.LastAttempt(ctx)))
			return 0, errDeclined
		}
		task := sdk.NewTask("t", func(ctx context.Context, _ int) (int, error) { return fail(ctx) }, attempts(1))
		f := durable.Define("f", func(ctx context.Context, _ int) (int, error) {
			_, _ = durable.StepWith(ctx, "own", fail, attempts(3))
			_, _ = durable.Step(ctx, "plain", fail)
			return durable.Call(ctx, task, 0)
		}, attempts(2))
		w.serve(f, task)
		wantFailure(w, submit(w, f, 0))
		w.wantEffects("false false true false true true")
	})
}
