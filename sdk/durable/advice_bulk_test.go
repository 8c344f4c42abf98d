package durable_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

func (w *world) previewBulkRetry(workflow string) *apiv1.PreviewBulkResponse {
	return ask(w, apiv1connect.FanfoldClient.PreviewBulk, &apiv1.PreviewBulkRequest{
		Operation: &apiv1.BulkOperation{Action: "RETRY", Filter: &apiv1.ListJobsRequest{Workflow: workflow}},
	})
}

// abandon deletes a compensation job that is stuck.
func (w *world) abandon(id string) error {
	return w.Client().Call(w.ctx, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		_, err := api.PurgeJob(ctx, &apiv1.PurgeJobRequest{Id: id, Force: true})
		return err
	})
}

// stuckOrder returns a saga that sends a mail, fails, and cannot be compensated.
func (w *world) stuckOrder() *sdk.Workflow[string, int] {
	charge := w.compensated("charge", sdk.Permanent(errDeclined))
	mail := w.task("mail")
	return sdk.NewWorkflow("order", func(in sdk.Ref[string]) sdk.Ref[int] {
		return declinedAfter(sdk.Then(sdk.Then(in, charge), mail))
	})
}

// The list of problems advises both retries at once, and the second runs after the compensation.
func TestAdvice_NamesTheStuckCompensationThatBlocksARetry(t *testing.T) {
	inWorld(t, func(w *world) {
		order := w.stuckOrder()
		w.serve(order)
		job := submit(w, order, "")
		wantFailure(w, job)
		w.wantMention("the problems", w.problems(), "DEAD_JOBS: fanfold bulk retry --workflow order",
			"NOT_COMPENSATED: fanfold bulk retry --workflow order.undo")
		e, err := w.Client().Explain(w.ctx, job.ID())
		w.must(err)
		compensation := e.Chain[0].Id
		bulk := w.previewBulkRetry("order")
		if bulk.Rejected != 1 || len(bulk.Workflows) != 0 {
			w.Errorf("the bulk dry run is %v", bulk)
		}
		w.wantMention("the rejection", bulk.LastRejection, compensation+" first")

		w.must(w.abandon(compensation))
		if bulk := w.previewBulkRetry("order"); bulk.Rejected != 1 {
			w.Errorf("without the compensation job, the bulk dry run is %v", bulk)
		}
	})
}

func TestAdvice_SaysThatADetachedChildAwaitsItsCompensation(t *testing.T) {
	inWorld(t, func(w *world) {
		order := w.stuckOrder()
		parent := sdk.NewWorkflow("parent", func(in sdk.Ref[string]) sdk.Ref[int] {
			return sdk.ThenJob(in, order, sdk.Detached())
		})
		w.serve(parent)
		job := submit(w, parent, "")
		wantFailure(w, job)
		time.Sleep(time.Second)
		plan := ask(w, apiv1connect.FanfoldClient.PreviewRerun, &apiv1.PreviewRerunRequest{Id: job.ID()})
		w.wantMention("the dry run", plan.Warnings, "is stuck: retry its compensation job")
		if strings.Contains(plan.String(), "KEEP") {
			w.Errorf("the dry run keeps steps of the child: %v", plan)
		}
		if effects := w.previewBulkRetry("parent").GetEffects().GetEffects(); len(effects) > 0 {
			w.Errorf("the bulk dry run has the effects %v", effects)
		}
	})
}

// A bulk operation waits for the key, where the retry of one job would be rejected.
func TestAdvice_CountsAJobThatABulkRetryWaitsFor(t *testing.T) {
	inWorld(t, func(w *world) {
		failing := true
		run := sdk.NewTask("run", func(ctx context.Context, _ string) (int, error) {
			if failing {
				return 0, sdk.Permanent(errDeclined)
			}
			<-ctx.Done()
			return 0, ctx.Err()
		})
		sync := sdk.NewWorkflow("sync", func(in sdk.Ref[string]) sdk.Ref[int] { return sdk.Then(in, run) })
		w.serve(sync)
		older := submit(w, sync, "", sdk.KeepLatest("k"))
		wantFailure(w, older)
		wantFailure(w, submit(w, sync, "", sdk.KeepLatest("k")))
		failing = false
		w.must(w.Client().Retry(w.ctx, older.ID()))
		if bulk := w.previewBulkRetry("sync"); bulk.Rejected != 0 || len(bulk.Workflows) != 1 {
			w.Errorf("the bulk dry run is %v", bulk)
		}
		w.must(older.Cancel(w.ctx, ""))
	})
}

// The compensation may finish before the operation reaches the job.
func TestAdvice_CountsAJobWhoseChildIsBeingCompensated(t *testing.T) {
	inWorld(t, func(w *world) {
		charge := w.compensated("charge", sdk.RetryAfter(errDeclined, time.Hour))
		mail := w.task("mail")
		order := sdk.NewWorkflow("order", func(in sdk.Ref[string]) sdk.Ref[int] {
			return declinedAfter(sdk.Then(sdk.Then(in, charge), mail))
		})
		parent := sdk.NewWorkflow("parent", func(in sdk.Ref[string]) sdk.Ref[int] { return sdk.ThenJob(in, order) })
		w.serve(parent)
		submit(w, parent, "")
		time.Sleep(time.Minute)
		bulk := w.previewBulkRetry("parent")
		if bulk.Rejected != 0 || len(bulk.Workflows) != 1 {
			w.Errorf("the bulk dry run is %v", bulk)
		}
	})
}

// A child of a saga that was rolled back cannot be retried alone.
func TestAdvice_NamesAJobWhoseInputCanBeCorrected(t *testing.T) {
	inWorld(t, func(w *world) {
		charge := w.compensated("charge", nil)
		remind := w.task("remind")
		dated := sdk.NewWorkflow("dated", func(in sdk.Ref[screening]) sdk.Ref[string] {
			return sdk.Then(sdk.Then(sdk.Const(in, ""), charge), remind, dueAt(in))
		})
		sagas := sdk.NewWorkflow("sagas", func(in sdk.Ref[[]screening]) sdk.Ref[[]string] {
			return sdk.EachJob(in, dated)
		})
		last := sdk.NewTask("last", func(context.Context, string) (bool, error) { return false, nil })
		loop := sdk.NewWorkflow("loop", func(in sdk.Ref[screening]) sdk.Ref[bool] {
			again := sdk.Then(sdk.Const(in, ""), last, dueAt(in))
			sdk.Again(in, again, in)
			return again
		})
		w.serve(sagas, loop)
		bad := screening{Due: time.Now().AddDate(20, 0, 0)}
		mapped := submit(w, sagas, []screening{{}, bad})
		wantFailure(w, mapped)
		looping := submit(w, loop, bad)
		wantFailure(w, looping)
		for _, id := range []string{mapped.ID(), looping.ID()} {
			w.wantMention("the dry run", w.retryWarnings(id), id+" --input JSON`")
		}
	})
}
