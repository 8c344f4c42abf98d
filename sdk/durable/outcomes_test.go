package durable_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

func TestRetention_KeepsAFailureThatHasLeftAnEffect(t *testing.T) {
	inHotel(t, func(h *hotel) {
		book := h.book.With(sdk.KeepUncertain())
		h.serve(book)
		kept := submit(h.world, book, "garble", sdk.Retain(time.Minute))
		clean := submit(h.world, book, "decline", sdk.Retain(time.Minute))
		time.Sleep(60 * time.Hour)
		h.wantLeft(kept.ID(), "garble")
		if _, err := h.Client().Status(h.ctx, clean.ID()); !errors.Is(err, sdk.ErrNotFound) {
			t.Errorf("the job without an effect has outlived its retention: %v", err)
		}
	})
}

func TestDead_OmitsAFailureThatItsParentHasHandled(t *testing.T) {
	inWorld(t, func(w *world) {
		pay := durable.Define("pay", func(ctx context.Context, handles bool) (int, error) {
			_, err := durable.Call(ctx, decline, 0)
			if !handles {
				return 0, err
			}
			return durable.Receive(ctx, proceed, 0)
		})
		w.serve(pay)
		dead := func() (workflows []string) {
			time.Sleep(time.Minute)
			for job, err := range w.Client().Dead(w.ctx, sdk.DeadFilter{}) {
				w.must(err)
				workflows = append(workflows, job.Workflow)
			}
			return workflows
		}
		submit(w, pay, true)
		if got := dead(); len(got) > 0 {
			t.Errorf("the function has gone on, and %v are dead", got)
		}
		submit(w, pay, false)
		if got := dead(); !slices.Contains(got, "pay") {
			t.Errorf("the function has failed, and only %v are dead", got)
		}
	})
}

func TestHold_NamesTheChangedInputWhichARewindAccepts(t *testing.T) {
	type bill struct{ Cents int }
	inWorld(t, func(w *world) {
		charge := sdk.NewTask("charge", func(ctx context.Context, b bill) (int, error) {
			w.note(ctx, fmt.Sprint(b.Cents))
			return 0, nil
		})
		plan := func(cents int) *sdk.Task[int, int] {
			return durable.Define("plan", func(ctx context.Context, _ int) (int, error) {
				_, _ = durable.Call(ctx, charge, bill{cents})
				_, _ = durable.Receive(ctx, proceed, 0)
				return durable.Call(ctx, charge, bill{cents})
			})
		}
		older := w.serve(plan(900), charge)
		job := submit(w, plan(900), 0)
		time.Sleep(time.Minute)
		w.must(older.Stop())
		w.serve(plan(1200), charge)
		w.send(job.ID(), 1)
		time.Sleep(time.Minute)
		w.wantHeld(job.ID(), "/Cents was 900, and is now 1200")

		w.must(w.Client().RetryFrom(w.ctx, job.ID(), "plan:3"))
		wantResult(w, job, 0)
		w.wantEffects("900 1200")
	})
}

func TestSubmit_BeforeTheFirstWorkerGetsTheDeclaredOptions(t *testing.T) {
	inWorld(t, func(w *world) {
		job := submit(w, sdk.Declare[int, int]("wire"), 0)
		w.serve(sdk.NewTask("wire", func(ctx context.Context, _ int) (int, error) {
			w.note(ctx, "wire")
			return 0, errors.New("connection reset")
		}, sdk.AtMostOnce()))
		wantFailure(w, job)
		w.wantEffects("wire")
	})
}

func TestSubmit_BeforeTheFirstWorkerGetsTheDeclaredTimeoutsInAMap(t *testing.T) {
	inWorld(t, func(w *world) {
		wire := sdk.Declare[int, int]("wire")
		each := sdk.NewWorkflow("each", func(in sdk.Ref[[]int]) sdk.Ref[[]int] { return sdk.Each(in, wire) })
		jobs := []*sdk.Job[[]int]{submit(w, each, []int{1, 2, 3}), submit(w, each, []int{4})}
		single := submit(w, wire, 5)
		w.serve(sdk.NewTask("wire", func(ctx context.Context, _ int) (int, error) {
			<-ctx.Done()
			return 0, ctx.Err()
		}, sdk.Timeout(500*time.Millisecond), sdk.Retry(sdk.RetryPolicy{Deadline: time.Minute})))
		time.Sleep(5 * time.Minute)
		for _, id := range []string{jobs[0].ID(), jobs[1].ID(), single.ID()} {
			if state := w.state(id); state != "FAILURE" {
				t.Errorf("a job is %s after its task's deadline", state)
			}
		}
	})
}

func TestTick_IsInTheZoneOfItsSchedule(t *testing.T) {
	inWorld(t, func(w *world) {
		bill := sdk.NewTask("bill", func(ctx context.Context, _ int) (int, error) {
			w.note(ctx, sdk.Info(ctx).Tick.Format("02T15:04-07"))
			return 0, nil
		})
		w.serve(bill)
		w.must(bill.Schedule(w.ctx, w.Client(), 0, sdk.Schedule{Name: "bill", Cron: "0 0 2 * *", Zone: "Asia/Tokyo"}))
		time.Sleep(48 * time.Hour)
		w.wantEffects("02T00:00+09")
	})
}

func TestBatch_AwaitReportsAFailedJob(t *testing.T) {
	inWorld(t, func(w *world) {
		w.serve()
		for task, want := range map[*sdk.Task[int, int]]error{double: nil, decline: sdk.ErrJobFailed} {
			batch, err := w.Client().NewBatch(w.ctx, sdk.BatchConfig{})
			w.must(err)
			submit(w, task, 1, sdk.InBatch(batch))
			w.must(batch.Close(w.ctx))
			if status, err := batch.Await(w.ctx); !errors.Is(err, want) || status.Total != 1 {
				t.Errorf("a batch of %s returns %v, %v; want %v", task.Name(), status, err, want)
			}
		}
	})
}

func TestStream_HasTheValuesOfCallsUnlessTheyFail(t *testing.T) {
	words := sdk.NewStream[string]("words")
	inWorld(t, func(w *world) {
		say := sdk.NewTask("say", func(ctx context.Context, word string) (int, error) {
			w.must(words.Append(ctx, word))
			time.Sleep(time.Second)
			if word == "half" {
				return 0, sdk.Permanent(errDeclined)
			}
			return 0, nil
		})
		chat := durable.Define("chat", func(ctx context.Context, _ int) (int, error) {
			_, _ = durable.Call(ctx, say, "half")
			return durable.Call(ctx, say, "whole")
		})
		w.serve(chat, say)
		job := submit(w, chat, 0)
		shown := map[uint64][]string{}
		for event, err := range words.Follow(w.ctx, w.Client(), job.ID(), "") {
			w.must(err)
			if len(event.Values) > 0 {
				shown[event.ID] = event.Values
			}
			for _, id := range event.Withdrawn {
				delete(shown, id)
			}
		}
		if got := slices.Concat(slices.Collect(maps.Values(shown))...); !slices.Equal(got, []string{"whole"}) {
			t.Errorf("the reader is left with %q", got)
		}
	})
}
