package durable_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

func (w *world) retryWarnings(id string) string {
	return fmt.Sprint(ask(w, apiv1connect.FanfoldClient.PreviewRerun, &apiv1.PreviewRerunRequest{Id: id}).Warnings)
}

func TestAdvice_PreviewsTheRetryOfAnAtMostOnceCompensation(t *testing.T) {
	inWorld(t, func(w *world) {
		refund := sdk.NewTask("refund", func(context.Context, sdk.Undo[string, string]) (int, error) {
			return 0, errors.New("the response was lost")
		}, sdk.AtMostOnce())
		order := sdk.NewWorkflow("order", func(in sdk.Ref[string]) sdk.Ref[int] {
			paid := sdk.Then(in, sdk.WithUndo(w.task("charge"), refund).With(sdk.UndoUncertain()))
			return sdk.Then(sdk.Const(in, 0), decline, sdk.After(paid))
		})
		w.serve(order)
		job := submit(w, order, "")
		wantFailure(w, job)
		w.wantMention("the problems", w.problems(), "NOT_COMPENSATED: fanfold bulk retry --workflow order.undo --dry-run")
		e, err := w.Client().Explain(w.ctx, job.ID())
		w.must(err)
		w.wantMention("the explanation", e, " --dry-run`")
	})
}

func TestAdvice_SaysWhenARetryWouldRejectTheSameValue(t *testing.T) {
	type verdict struct {
		Fraud bool
		Due   time.Time
	}
	declared := sdk.Declare[string, verdict]("check")
	inWorld(t, func(w *world) {
		check := sdk.NewTask("check", func(context.Context, string) (json.RawMessage, error) {
			return json.RawMessage(`{"IsFraud": true, "Due": "soon"}`), nil
		})
		hold := w.task("hold")
		decide := func(v sdk.Ref[verdict]) sdk.Ref[*string] {
			return sdk.When(sdk.Pick(v, func(v *verdict) *bool { return &v.Fraud }), sdk.Const(v, ""), hold)
		}
		plain := sdk.NewWorkflow("plain", func(in sdk.Ref[string]) sdk.Ref[*string] {
			return decide(sdk.Then(in, declared))
		}, sdk.StrictConditions())
		dated := sdk.NewWorkflow("dated", func(in sdk.Ref[string]) sdk.Ref[string] {
			due := sdk.Pick(sdk.Then(in, declared), func(v *verdict) *time.Time { return &v.Due })
			return sdk.Then(in, w.task("remind"), sdk.DelayUntil(due))
		})
		release := sdk.NewTask("release", func(context.Context, sdk.Undo[string, string]) (int, error) { return 0, nil })
		reserve := sdk.WithUndo(w.task("reserve"), release).With(sdk.UndoUncertain())
		saga := sdk.NewWorkflow("saga", func(in sdk.Ref[string]) sdk.Ref[*string] {
			return decide(sdk.Then(sdk.Then(in, reserve), declared))
		}, sdk.StrictConditions())
		w.serve(check, plain, dated, saga)

		job := submit(w, plain, "")
		wantFailure(w, job, "lacks the field")
		fork := "`fanfold job fork " + job.ID() + " --from hold --result check=JSON --replace --dry-run`"
		w.wantMention("the dry run", w.retryWarnings(job.ID()), "fails again at step hold", fork)
		w.wantMention("the problems", w.problems(), "DEAD_JOBS: fanfold bulk retry --workflow plain --dry-run")
		done := ask(w, apiv1connect.FanfoldClient.RetryJob, &apiv1.RetryJobRequest{Id: job.ID()})
		w.wantMention("the retry", done.Note, "fails again at step hold")
		wantFailure(w, job, "lacks the field")

		reminder := submit(w, dated, "")
		wantFailure(w, reminder, "start time")
		w.wantMention("the dry run", w.retryWarnings(reminder.ID()), "fails again at step remind")

		// The check follows a compensated step, so a retry gets a new result from it.
		compensated := submit(w, saga, "")
		wantFailure(w, compensated, "lacks the field")
		if got := w.retryWarnings(compensated.ID()); strings.Contains(got, "fails again") {
			w.Errorf("the dry run of the saga warns: %s", got)
		}
	})
}
