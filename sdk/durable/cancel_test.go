package durable_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

// till has a charge that takes as many seconds as its input says, and a refund that takes a minute.
type till struct {
	*world
	plain, charge *sdk.Task[int, int]
	frozen        atomic.Bool // refunds fail for good
}

func atTill(t *testing.T, test func(s *till)) {
	inWorld(t, func(w *world) {
		s := &till{world: w}
		s.plain = sdk.NewTask("charge", func(ctx context.Context, seconds int) (int, error) {
			time.Sleep(time.Duration(seconds) * time.Second)
			w.note(ctx, fmt.Sprint("charge:", seconds))
			return seconds, nil
		})
		refund := sdk.NewTask("refund", func(ctx context.Context, u sdk.Undo[int, int]) (int, error) {
			time.Sleep(time.Minute)
			if s.frozen.Load() {
				return 0, sdk.Permanent(errors.New("frozen"))
			}
			w.note(ctx, fmt.Sprint("refund:", u.In))
			return 0, nil
		})
		s.charge = sdk.WithUndo(s.plain, refund)
		test(s)
	})
}

// lateCancel lets a call of 2 s lose against a timer, and cancels it when it has succeeded. The sleep
// stands for a busy worker.
func lateCancel(ctx context.Context, unit sdk.Unit[int, int]) *durable.Future[int] {
	call := durable.Start(ctx, unit, 2)
	durable.First(ctx, call, durable.After(ctx, time.Second))
	durable.Sleep(ctx, 1500*time.Millisecond)
	call.Cancel(ctx)
	return call
}

func (s *till) run(body func(ctx context.Context, in int) (int, error), more ...sdk.Registrable) *sdk.Job[int] {
	f := durable.Define("order", body)
	for range 2 { // each may have the function in memory
		s.serve(append(more, f, s.charge)...)
	}
	return submit(s.world, f, 0)
}

func (s *till) log(id string) string {
	var text strings.Builder
	for line, err := range s.Client().Logs(s.ctx, id, sdk.LogFilter{}) {
		s.must(err)
		text.WriteString(line.GetLine().GetText() + "\n")
	}
	return text.String()
}

func TestCancel_CompensatesACallThatHasSucceeded(t *testing.T) {
	tests := []struct {
		name string
		body func(ctx context.Context, s *till, in int) error
		want string // when the job has succeeded
	}{
		{name: "deadline", want: "charge:2 refund:2", body: func(ctx context.Context, s *till, _ int) error {
			lateCancel(ctx, s.charge)
			return nil
		}},
		{name: "replayed", want: "charge:2 next refund:2", body: func(ctx context.Context, s *till, _ int) error {
			lateCancel(ctx, s.charge)
			durable.Sleep(ctx, time.Hour)
			s.step(ctx, "next")
			return nil
		}},
		{name: "continue", want: "charge:2 refund:2 next", body: func(ctx context.Context, s *till, run int) error {
			if run > 0 {
				s.step(ctx, "next")
				return nil
			}
			lateCancel(ctx, s.charge)
			durable.Start(ctx, s.charge, 3).Cancel(ctx) // it never starts
			return durable.Continue(ctx, 1)
		}},
		{name: "Get", want: "charge:2", body: func(ctx context.Context, s *till, _ int) error {
			_, err := lateCancel(ctx, s.charge).Get(ctx)
			return err
		}},
		{name: "All", want: "charge:2", body: func(ctx context.Context, s *till, _ int) error {
			_, err := durable.All(ctx, lateCancel(ctx, s.charge))
			return err
		}},
		{name: "First", want: "charge:1 charge:2 refund:2", body: func(ctx context.Context, s *till, _ int) error {
			slow, fast := durable.Start(ctx, s.charge, 2), durable.Start(ctx, s.charge, 1)
			durable.Sleep(ctx, 5*time.Second)
			durable.First(ctx, slow, fast)
			slow.Cancel(ctx)
			fast.Cancel(ctx)
			return nil
		}},
		{name: "Completed", want: "charge:1 charge:2 refund:2", body: func(ctx context.Context, s *till, _ int) error {
			slow, fast := durable.Start(ctx, s.charge, 2), durable.Start(ctx, s.charge, 1)
			durable.Sleep(ctx, 5*time.Second)
			for range durable.Completed(ctx, slow, fast) {
				break
			}
			slow.Cancel(ctx)
			fast.Cancel(ctx)
			return nil
		}},
		{name: "still running", want: "", body: func(ctx context.Context, s *till, _ int) error {
			call := durable.Start(ctx, s.charge, 5)
			durable.Sleep(ctx, time.Second)
			call.Cancel(ctx)
			return nil
		}},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			atTill(t, func(s *till) {
				job := s.run(func(ctx context.Context, in int) (int, error) { return 7, test.body(ctx, s, in) })
				wantResult(s.world, job, 7)
				s.wantEffects(test.want)
				if log := s.log(job.ID()); log != "" {
					t.Errorf("the job's log has %q", log)
				}
				time.Sleep(2 * time.Minute) // for handlers that are still running
			})
		})
	}
}

func TestCancel_CompensatesACalledFunction(t *testing.T) {
	atTill(t, func(s *till) {
		inner := durable.Define("inner", func(ctx context.Context, seconds int) (int, error) {
			return durable.Call(ctx, s.charge, seconds)
		})
		job := s.run(func(ctx context.Context, _ int) (int, error) {
			lateCancel(ctx, inner)
			return 7, nil
		}, inner)
		time.Sleep(30 * time.Second)
		s.wantMention("the wait", s.journal(job.ID()).WaitingFor, "the compensation of the canceled call inner")
		wantResult(s.world, job, 7)
		s.wantEffects("charge:2 refund:2")
		s.wantJournal(job.ID(), "call:inner:FAILURE timer:timer:SUCCESS first:first:SUCCESS timer:sleep:SUCCESS")
	})
}

func TestCancel_CompensatesMoreCallsThanOneWriteTakes(t *testing.T) {
	inWorld(t, func(w *world) {
		var refunds atomic.Int64
		pair := sdk.WithUndo(double, sdk.NewTask("refund", func(context.Context, sdk.Undo[int, int]) (int, error) {
			return int(refunds.Add(1)), nil
		})).With(sdk.UndoUncertain())
		f := durable.Define("many", func(ctx context.Context, n int) (int, error) {
			var calls []*durable.Future[int]
			for i := range n {
				calls = append(calls, durable.Start(ctx, pair, i))
			}
			durable.Sleep(ctx, time.Minute)
			for _, call := range calls {
				call.Cancel(ctx)
			}
			return n, nil
		})
		w.serve(f, pair)
		wantResult(w, submit(w, f, 101), 101)
		if refunds.Load() != 101 {
			t.Errorf("%d of 101 calls were compensated", refunds.Load())
		}
	})
}

func TestCancel_AStuckCompensationIsReported(t *testing.T) {
	atTill(t, func(s *till) {
		s.frozen.Store(true)
		job := s.run(func(ctx context.Context, run int) (int, error) {
			if run > 0 {
				return 7, nil
			}
			lateCancel(ctx, s.charge)
			return 0, durable.Continue(ctx, 1)
		})
		wantResult(s.world, job, 7)
		status, err := s.Client().Status(s.ctx, job.ID())
		s.must(err)
		s.wantMention("the warnings", status.Warnings, "is stuck")
		time.Sleep(2 * 24 * time.Hour) // beyond the retention of both jobs
		s.wantMention("the problems", s.problems(), "NOT_COMPENSATED")
		s.frozen.Store(false)
		for dead, err := range s.Client().Dead(s.ctx, sdk.DeadFilter{}) {
			s.must(err)
			s.must(s.Client().Retry(s.ctx, dead.Id))
		}
		time.Sleep(2 * time.Minute)
		s.wantEffects("charge:2 refund:2")
	})
}

func TestCancel_AJobThatIsCanceledDuringTheWaitRefundsOnce(t *testing.T) {
	atTill(t, func(s *till) {
		job := s.run(func(ctx context.Context, _ int) (int, error) {
			lateCancel(ctx, s.charge)
			return 7, nil
		})
		time.Sleep(30 * time.Second)
		s.must(job.Cancel(s.ctx, "impatient"))
		wantFailure(s.world, job, "impatient")
		s.wantEffects("charge:2 refund:2")
		s.must(job.Retry(s.ctx))
		wantResult(s.world, job, 7)
		s.wantEffects("charge:2 refund:2")
	})
}

// A rewind that removes the cancellation must not find a result whose effect is gone.
func TestCancel_ARewindRunsTheCompensatedCallAgain(t *testing.T) {
	atTill(t, func(s *till) {
		var keeps atomic.Bool
		job := s.run(func(ctx context.Context, _ int) (int, error) {
			call := durable.Start(ctx, s.charge, 2)
			durable.Sleep(ctx, 5*time.Second)
			keep, _ := durable.Step(ctx, "decide", func(context.Context) (bool, error) { return keeps.Load(), nil })
			if keep {
				return call.Get(ctx)
			}
			call.Cancel(ctx)
			return 7, nil
		})
		time.Sleep(30 * time.Second)
		s.must(job.Cancel(s.ctx, "impatient"))
		wantFailure(s.world, job, "impatient")
		keeps.Store(true)
		s.must(s.Client().RetryFrom(s.ctx, job.ID(), "decide", sameKeys))
		wantResult(s.world, job, 2)
		s.wantEffects("charge:2 refund:2 charge:2")
		if s.distinctKeys() != 3 {
			t.Errorf("the second charge has the key that was refunded: %q", s.keys)
		}
	})
}

func TestCancel_WarnsOfAnEffectThatStays(t *testing.T) {
	atTill(t, func(s *till) {
		job := s.run(func(ctx context.Context, _ int) (int, error) {
			lateCancel(ctx, s.plain)
			return 7, nil
		})
		wantResult(s.world, job, 7)
		s.wantEffects("charge:2")
		s.wantMention("the job's log", s.log(job.ID()), "has no compensation", "call=charge")
	})
}

func TestFirst_LoserIsCompensatedWhenTheRunEndsUnlessItIsTaken(t *testing.T) {
	for takes, want := range map[bool]string{false: "charge:2 later refund:2", true: "charge:2 later"} {
		atTill(t, func(s *till) {
			job := s.run(func(ctx context.Context, _ int) (int, error) {
				call := durable.Start(ctx, s.charge, 2)
				durable.First(ctx, call, durable.After(ctx, time.Second))
				durable.Sleep(ctx, time.Hour)
				s.step(ctx, "later")
				if takes {
					_, _ = call.Get(ctx)
				}
				return 7, nil
			})
			wantResult(s.world, job, 7)
			s.wantEffects(want)
		})
	}
}

func TestCall_WaitsWhileItsCompensationIsStuck(t *testing.T) {
	for want, release := range map[string]func(s *till, compensation string) error{
		"fanfold.Timeout ":      func(s *till, id string) error { return s.Client().Retry(s.ctx, id) },
		"fanfold.Timeout STUCK": func(s *till, id string) error { return s.abandon(id) },
	} {
		atTill(t, func(s *till) {
			f := durable.Define("order", func(ctx context.Context, _ int) (string, error) {
				_, err := durable.Call(ctx, s.charge, 5, sdk.JobTimeout(time.Second))
				failure, _ := errors.AsType[*sdk.JobError](err)
				return failure.Type + " " + failure.Undo, nil
			})
			s.serve(f, s.charge)
			s.frozen.Store(true)
			job := submit(s.world, f, 0)
			time.Sleep(time.Hour)
			call := s.journal(job.ID()).Entries[0]
			if call.State != "WAITING" {
				t.Fatalf("the call is %s although its charge remains", call.State)
			}
			status, err := s.Client().Status(s.ctx, call.Job)
			s.must(err)
			s.frozen.Store(false)
			s.must(release(s, status.Undo.Id))
			wantResult(s.world, job, want)
		})
	}
}
