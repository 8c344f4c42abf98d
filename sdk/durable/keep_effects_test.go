package durable_test

import (
	"context"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

// reversible is w.task with a compensation, whose effect has a minus sign.
func (w *world) reversible(name string) *sdk.Task[string, string] {
	return sdk.WithUndo(w.task(name), w.reversal(name)).With(sdk.UndoUncertain())
}

func (w *world) reversal(name string) *sdk.Task[sdk.Undo[string, string], bool] {
	return sdk.NewTask("undo-"+name, func(ctx context.Context, u sdk.Undo[string, string]) (bool, error) {
		w.note(ctx, "-"+name+":"+u.In)
		return true, nil
	})
}

// delivered returns an order whose child has shipped it, and waits for a day to ask for a review.
func (w *world) delivered(first *sdk.Task[string, string]) *sdk.Workflow[string, string] {
	review := sdk.NewTask("review", func(ctx context.Context, in string) (string, error) {
		select {
		case <-time.After(24 * time.Hour):
		case <-ctx.Done():
		}
		return in, ctx.Err()
	})
	deliver := sdk.NewWorkflow("deliver", func(o sdk.Ref[string]) sdk.Ref[string] {
		sdk.Finally(o, w.task("tidy"))
		return sdk.Then(sdk.Then(o, w.reversible("ship")), review)
	})
	return sdk.NewWorkflow("order", func(o sdk.Ref[string]) sdk.Ref[string] {
		return sdk.ThenJob(sdk.Then(o, first), deliver)
	})
}

func TestKeepEffects_CoversChildrenAndARetryResumes(t *testing.T) {
	inWorld(t, func(w *world) {
		order := w.delivered(w.reversible("charge"))
		w.serve(order)
		job := submit(w, order, "1")
		time.Sleep(time.Minute)
		for child, err := range w.Client().List(w.ctx, sdk.JobFilter{Workflow: "deliver"}) {
			w.must(err)
			w.wantRefusal(w.Client().CancelWithoutCompensation(w.ctx, child.Id, ""), "is part of job "+job.ID())
		}
		w.must(w.Client().CancelWithoutCompensation(w.ctx, job.ID(), "delivered"))
		if failure := wantFailure(w, job, "delivered"); failure.Undo != "" {
			t.Errorf("the compensation is %q, want none", failure.Undo)
		}
		time.Sleep(time.Minute)
		w.wantEffects("charge:1 ship:1 tidy:1")
		w.wantWarning(job.ID(), "unknown: step deliver/review")
		for child, err := range w.Client().List(w.ctx, sdk.JobFilter{Workflow: "deliver"}) {
			if w.must(err); child.Undo != nil {
				t.Errorf("the child whose finally step has run shows the compensation %v, want none", child.Undo)
			}
		}

		w.must(w.Client().Retry(w.ctx, job.ID(), anyway))
		time.Sleep(time.Minute)
		w.must(w.Client().Cancel(w.ctx, job.ID(), ""))
		w.wantRefusal(w.Client().CancelWithoutCompensation(w.ctx, job.ID(), ""), "has begun")
		wantFailure(w, job, "its steps were compensated")
		w.wantEffects("charge:1 ship:1 tidy:1 -ship:1 tidy:1 -charge:1")
	})
}

func TestKeepEffects_ARetryThatFailsCompensatesThem(t *testing.T) {
	inWorld(t, func(w *world) {
		order := w.delivered(w.reversible("charge"))
		caller := durable.Define("caller", func(ctx context.Context, in string) (string, error) {
			return durable.Call(ctx, order, in)
		}, sdk.Queue("front"))
		w.serve(order)
		front := w.StartWorker(sdk.WorkerConfig{Queues: map[string]int{"front": 1}}, caller, order)
		job := submit(w, caller, "1")
		time.Sleep(time.Minute)
		w.must(w.Client().CancelWithoutCompensation(w.ctx, job.ID(), ""))
		time.Sleep(time.Minute)
		w.must(front.Stop()) // so that the retry does not get as far as the call
		w.must(w.Client().Retry(w.ctx, job.ID(), anyway))
		w.must(w.Client().Cancel(w.ctx, job.ID(), ""))
		w.StartWorker(sdk.WorkerConfig{Queues: map[string]int{"front": 1}}, caller, order)
		wantFailure(w, job)
		w.wantEffects("charge:1 ship:1 tidy:1 -ship:1 -charge:1")
	})
}
