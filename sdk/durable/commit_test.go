package durable_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fanfold/fanfold/cluster/statusview"
	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/durable"
)

// reversibleStep is a step whose effect is its name, and whose compensation's is "undo:" and that name.
func (w *world) reversibleStep(ctx context.Context, name string) {
	compensate(ctx, name, w.task("undo"), name)
	w.step(ctx, name)
}

func TestCommit_KeepsWhatTheFunctionWasGiven(t *testing.T) {
	atTill(t, func(s *till) {
		job := s.run(func(ctx context.Context, _ int) (int, error) {
			s.reversibleStep(ctx, "reserve")
			_, _ = durable.Call(ctx, s.charge, 1)
			durable.Start(ctx, s.charge, 3)
			durable.Sleep(ctx, time.Minute)
			durable.Commit(ctx)
			s.reversibleStep(ctx, "ship")
			return 0, errDeclined
		}, s.task("undo"))
		wantFailure(s.world, job)
		s.wantEffects("reserve charge:1 charge:3 ship undo:ship refund:3")
	})
}

func TestCommit_FirstCompensatesCanceledCalls(t *testing.T) {
	atTill(t, func(s *till) {
		job := s.run(func(ctx context.Context, _ int) (int, error) {
			lateCancel(ctx, s.charge)
			durable.Commit(ctx)
			s.step(ctx, "receipt")
			return 0, errDeclined
		})
		wantFailure(s.world, job)
		s.wantEffects("charge:2 refund:2 receipt")
	})
}

func TestCommit_RetryDoesNotRepeat(t *testing.T) {
	atTill(t, func(s *till) {
		var up atomic.Bool
		job := s.run(func(ctx context.Context, _ int) (int, error) {
			s.reversibleStep(ctx, "reserve")
			_, _ = durable.Call(ctx, s.charge, 1)
			durable.Commit(ctx)
			s.reversibleStep(ctx, "ship")
			return durable.Step(ctx, "mail", func(context.Context) (int, error) {
				if !up.Load() {
					return 0, sdk.Permanent(errors.New("no mail server"))
				}
				return 7, nil
			})
		}, s.task("undo"))
		wantFailure(s.world, job)
		up.Store(true)
		s.must(s.Client().Retry(s.ctx, job.ID(), sameKeys))
		wantResult(s.world, job, 7)
		s.wantEffects("reserve charge:1 ship undo:ship ship")
	})
}

func TestCommit_HoldsWhenTheJobIsCanceledInTheNextWait(t *testing.T) {
	atTill(t, func(s *till) {
		job := s.run(func(ctx context.Context, _ int) (int, error) {
			_, _ = durable.Call(ctx, s.charge, 1)
			durable.Commit(ctx)
			return durable.Receive(ctx, proceed, 0)
		})
		time.Sleep(time.Hour)
		s.must(job.Cancel(s.ctx, "unsubscribed"))
		wantFailure(s.world, job, "unsubscribed")
		s.wantEffects("charge:1")
	})
}

func TestCommit_ThatADeployAddsAppliesToJobsPastIt(t *testing.T) {
	atTill(t, func(s *till) {
		order := func(commits bool) *sdk.Task[int, int] {
			return durable.Define("order", func(ctx context.Context, _ int) (int, error) {
				_, _ = durable.Call(ctx, s.charge, 1)
				if commits {
					durable.Commit(ctx)
				}
				_, _ = durable.Receive(ctx, proceed, 0)
				return 0, errDeclined
			})
		}
		older := s.serve(order(false), s.charge)
		job := submit(s.world, order(false), 0)
		time.Sleep(time.Minute)
		s.must(older.Stop())
		s.serve(order(true), s.charge)
		s.send(job.ID(), 1)
		wantFailure(s.world, job, "declined")
		s.wantEffects("charge:1")
	})
}

func TestCommit_BindsNoParent(t *testing.T) {
	atTill(t, func(s *till) {
		pay := durable.Define("pay", func(ctx context.Context, _ int) (int, error) {
			_, _ = durable.Call(ctx, s.charge, 1)
			durable.Commit(ctx)
			return durable.Call(ctx, s.charge, 2)
		})
		job := s.run(func(ctx context.Context, _ int) (int, error) {
			s.reversibleStep(ctx, "reserve")
			_, _ = durable.Call(ctx, pay, 0)
			return 0, errDeclined
		}, pay, s.task("undo"))
		wantFailure(s.world, job)
		s.wantEffects("reserve charge:1 charge:2 refund:2 undo:reserve")
	})
}

func TestCommit_AStepKeepsItsKeyThroughRetries(t *testing.T) {
	inWorld(t, func(w *world) {
		var failures atomic.Int32
		order := durable.Define("order", func(ctx context.Context, _ int) (bool, error) {
			var promised string
			durable.CompensateWithKey(ctx, "charge", w.task("undo"), func(key string) string {
				promised = key
				return key
			})
			used, _ := durable.Step(ctx, "charge", func(ctx context.Context) (string, error) {
				return sdk.Key(ctx), nil
			})
			durable.Commit(ctx)
			w.reversibleStep(ctx, "ship")
			return durable.Step(ctx, "mail", func(context.Context) (bool, error) {
				if failures.Add(1) <= 2 {
					return false, sdk.Permanent(errors.New("no mail server"))
				}
				return promised == used, nil
			})
		})
		w.serve(order, w.task("undo"))
		job := submit(w, order, 0)
		for range 2 {
			wantFailure(w, job, "no mail server")
			w.must(w.Client().Retry(w.ctx, job.ID(), sameKeys))
		}
		wantResult(w, job, true)
	})
}

func TestCommit_CancelDoesNotPromiseARefund(t *testing.T) {
	for _, commits := range []bool{false, true} {
		atTill(t, func(s *till) {
			job := s.run(func(ctx context.Context, _ int) (int, error) {
				_, _ = durable.Call(ctx, s.charge, 1)
				if commits {
					durable.Commit(ctx)
				}
				return durable.Receive(ctx, proceed, 0)
			})
			time.Sleep(time.Minute)
			call := func(q *apiv1.PreviewBulkRequest) (*apiv1.PreviewBulkResponse, error) {
				return ask(s.world, apiv1connect.FanfoldClient.PreviewBulk, q), nil
			}
			preview, err := statusview.PreviewJobs(call, "", "CANCEL", job.ID())
			s.must(err)
			if got := fmt.Sprint(preview.Consequences()); strings.Contains(got, "will be compensated") == commits {
				t.Errorf("with a commit is %v, and the consequences are %s", commits, got)
			}
		})
	}
}
