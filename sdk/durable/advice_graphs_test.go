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
	plan := ask(w, apiv1connect.FanfoldClient.PreviewRerun, &apiv1.PreviewRerunRequest{Id: id})
	return fmt.Sprint(plan.Warnings)
}

// compensated returns a task whose compensation returns err.
func (w *world) compensated(name string, err error, opts ...sdk.TaskOption) *sdk.Task[string, string] {
	undo := func(context.Context, sdk.Undo[string, string]) (int, error) { return 0, err }
	return sdk.WithUndo(w.task(name), sdk.NewTask("undo-"+name, undo, opts...)).With(sdk.UndoUncertain())
}

func declinedAfter(done sdk.Ref[string]) sdk.Ref[int] {
	return sdk.Then(sdk.Const(done, 0), decline, sdk.After(done))
}

func TestAdvice_AsksBeforeAnAtMostOnceCompensationRunsAgain(t *testing.T) {
	inWorld(t, func(w *world) {
		charge := w.compensated("charge", errors.New("the response was lost"), sdk.AtMostOnce())
		flat := sdk.NewWorkflow("flat", func(in sdk.Ref[string]) sdk.Ref[int] {
			return declinedAfter(sdk.Then(in, charge))
		})
		w.serve(flat)
		job := submit(w, flat, "")
		wantFailure(w, job)
		status, err := w.Client().Status(w.ctx, job.ID())
		w.must(err)
		w.wantQuestion(w.Client().Retry(w.ctx, status.Undo.Id), "it runs at most once")
	})
}

type screening struct {
	Fraud bool
	Due   time.Time
}

var (
	declaredCheck = sdk.Declare[string, screening]("check")
	retypedCheck  = sdk.NewTask("check", func(context.Context, string) (json.RawMessage, error) {
		return json.RawMessage(`{"Fraud": "yes", "Due": "soon"}`), nil
	})
)

func isFraud(v sdk.Ref[screening]) sdk.Ref[bool] {
	return sdk.Pick(v, func(v *screening) *bool { return &v.Fraud })
}

func dueAt(v sdk.Ref[screening]) sdk.StepOnly {
	return sdk.DelayUntil(sdk.Pick(v, func(v *screening) *time.Time { return &v.Due }))
}

func TestAdvice_SaysWhenARetryWouldRejectTheSameResult(t *testing.T) {
	inWorld(t, func(w *world) {
		hold := w.task("hold")
		reserve := w.compensated("reserve", nil)
		define := func(name string, build func(sdk.Ref[string]) sdk.Ref[*string]) *sdk.Workflow[string, *string] {
			return sdk.NewWorkflow(name, build)
		}
		plain := define("plain", func(in sdk.Ref[string]) sdk.Ref[*string] {
			return sdk.When(isFraud(sdk.Then(in, declaredCheck)), in, hold)
		})
		rechecked := define("rechecked", func(in sdk.Ref[string]) sdk.Ref[*string] {
			return sdk.When(isFraud(sdk.Then(sdk.Then(in, reserve), declaredCheck)), in, hold)
		})
		mailed := define("mailed", func(in sdk.Ref[string]) sdk.Ref[*string] {
			sent := sdk.Then(sdk.Then(in, reserve), w.task("mail"))
			return sdk.When(isFraud(sdk.Then(in, declaredCheck)), sent, hold)
		})
		loop := sdk.NewWorkflow("loop", func(in sdk.Ref[string]) sdk.Ref[string] {
			sdk.Again(in, isFraud(sdk.Then(in, declaredCheck)), in)
			return in
		})
		w.serve(retypedCheck, plain, rechecked, mailed, loop)

		wantFailure(w, submit(w, mailed, ""), "must be true or false")
		job := submit(w, plain, "")
		wantFailure(w, job, "must be true or false")
		const correction = " --from hold --result check=JSON`"
		w.wantMention("the dry run", w.retryWarnings(job.ID()), "step hold could not", job.ID()+correction)
		w.wantMention("the problems", w.problems(), "DEAD_JOBS: fanfold bulk retry --workflow plain")
		done := ask(w, apiv1connect.FanfoldClient.RetryJob, &apiv1.RetryJobRequest{Id: job.ID()})
		w.wantMention("the retry", done.Note, "fails there again")
		wantFailure(w, job, "must be true or false")

		bulk := ask(w, apiv1connect.FanfoldClient.PreviewBulk, &apiv1.PreviewBulkRequest{
			Operation: &apiv1.BulkOperation{Action: "RETRY", All: true},
		})
		w.wantMention("the bulk dry run", bulk.LastWarning, "fails there again", job.ID())
		w.wantMention("its rejections", bulk.Rejections, "step mail")

		fork := ask(w, apiv1connect.FanfoldClient.ForkJob, &apiv1.ForkJobRequest{Id: job.ID(), From: "hold"})
		time.Sleep(time.Second)
		w.wantMention("the dry run of the fork", w.retryWarnings(fork.Id), fork.Id+correction)

		looping := submit(w, loop, "")
		wantFailure(w, looping, "must be true or false")
		w.wantMention("the dry run of the loop", w.retryWarnings(looping.ID()), looping.ID()+"`")

		// The check follows a compensated step, so a retry gets a new result from it.
		saga := submit(w, rechecked, "")
		wantFailure(w, saga, "must be true or false")
		if got := w.retryWarnings(saga.ID()); strings.Contains(got, "fails there again") {
			w.Errorf("the dry run of the saga warns: %s", got)
		}
	})
}

// Each retry of these sagas would charge and refund once more.
func TestAdvice_SaysWhenARetryWouldRejectTheSameInput(t *testing.T) {
	inWorld(t, func(w *world) {
		charge := w.compensated("charge", nil)
		remind := w.task("remind")
		approve := sdk.NewTask("approve", func(context.Context, string) (bool, error) { return true, nil })
		paid := func(in sdk.Ref[screening]) sdk.Ref[string] { return sdk.Then(sdk.Const(in, ""), charge) }
		dated := sdk.NewWorkflow("dated", func(in sdk.Ref[screening]) sdk.Ref[string] {
			return sdk.Then(sdk.Const(in, ""), remind, dueAt(in))
		})
		parent := sdk.NewWorkflow("parent", func(in sdk.Ref[screening]) sdk.Ref[string] {
			return sdk.ThenJob(in, dated, sdk.After(paid(in)))
		})
		inner := sdk.NewWorkflow("inner", func(in sdk.Ref[screening]) sdk.Ref[string] {
			return sdk.If(isFraud(in), sdk.Const(in, ""), remind, w.task("ship"))
		})
		nested := sdk.NewWorkflow("nested", func(in sdk.Ref[screening]) sdk.Ref[*string] {
			return sdk.When(sdk.Then(paid(in), approve), in, inner)
		})
		w.serve(parent, nested)
		for name, graph := range map[string][]byte{"parent": parent.Graph(), "nested": nested.Graph()} {
			input := []byte(`{"Fraud": "yes", "Due": "soon"}`)
			id, _, err := w.Client().SubmitRaw(w.ctx, sdk.RawJob{Graph: graph, Input: input})
			w.must(err)
			wantFailure(w, parent.Attach(w.Client(), id))
			w.wantMention("the dry run of "+name, w.retryWarnings(id), id+" --input JSON`")
		}
	})
}

func TestAdvice_FindsTheChildOfAMapThatWouldFailAgain(t *testing.T) {
	inWorld(t, func(w *world) {
		charge := w.compensated("charge", nil)
		dated := sdk.NewWorkflow("dated", func(in sdk.Ref[screening]) sdk.Ref[string] {
			return sdk.Then(sdk.Const(in, ""), w.task("remind"), dueAt(in))
		})
		plain := sdk.NewWorkflow("plain", func(in sdk.Ref[[]screening]) sdk.Ref[[]string] {
			return sdk.EachJob(in, dated)
		})
		saga := sdk.NewWorkflow("saga", func(in sdk.Ref[[]screening]) sdk.Ref[[]string] {
			return sdk.EachJob(in, dated, sdk.After(sdk.Then(sdk.Const(in, ""), charge)))
		})
		w.serve(plain, saga)
		for _, workflow := range []*sdk.Workflow[[]screening, []string]{plain, saga} {
			job := submit(w, workflow, []screening{{}, {Due: time.Now().AddDate(20, 0, 0)}})
			wantFailure(w, job)
			w.wantMention("the dry run of "+workflow.Name(), w.retryWarnings(job.ID()), "fails there again")
		}
	})
}

// The input of a loop's later run is not the one that its parent passes to a new job.
func TestAdvice_DoesNotBlameAParentForTheInputOfALaterRun(t *testing.T) {
	inWorld(t, func(w *world) {
		loop := sdk.NewWorkflow("loop", func(in sdk.Ref[screening]) sdk.Ref[screening] {
			next := sdk.Then(sdk.Const(in, ""), declaredCheck, dueAt(in))
			sdk.Again(in, sdk.Const(in, true), next)
			return next
		})
		saga := sdk.NewWorkflow("saga", func(in sdk.Ref[screening]) sdk.Ref[screening] {
			return sdk.ThenJob(in, loop, sdk.After(sdk.Then(sdk.Const(in, ""), w.compensated("charge", nil))))
		})
		w.serve(retypedCheck, saga)
		job := submit(w, saga, screening{})
		wantFailure(w, job, "soon")
		if got := w.retryWarnings(job.ID()); strings.Contains(got, "fails there again") {
			w.Errorf("the dry run warns: %s", got)
		}
	})
}
