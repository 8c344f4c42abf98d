package dashboard

import (
	"context"
	"errors"
	"net/http"
	"net/url"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/cluster/statusview"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// rejectsInput checks the input of a form, and responds if it is probably a mistake. The page has the
// form again, with a button that forces it.
func (d *dashboard) rejectsInput(w http.ResponseWriter, r *http.Request) bool {
	err := d.checkInput(r.Context(), r.PostForm)
	if err == nil {
		return false
	}
	if _, ok := errors.AsType[statusview.InputError](err); !ok {
		d.refuse(w, r, http.StatusConflict, errorText(err))
		return true
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(http.StatusConflict)
	d.render(w, "refused", &frame{
		Title: "Nothing was changed", Error: err.Error(), Back: d.back(r.PostForm.Get("back")),
		Typed: r.PostForm,
	})
	return true
}

func (d *dashboard) checkInput(ctx context.Context, form url.Values) error {
	isRerun := form.Get("do") == "job.retry" || form.Get("do") == "job.fork"
	input, err := editedInput(form)
	if err != nil || input == nil || form.Has("force") || !isRerun {
		return nil // the action reports invalid JSON
	}
	return d.inputChecker(ctx).CheckCorrection(form.Get("namespace"), form.Get("name"), form.Get("step"), input.Inline)
}

func (d *dashboard) inputChecker(ctx context.Context) statusview.InputChecker {
	return statusview.InputChecker{
		GetJob: func(q *apiv1.GetJobRequest) (*apiv1.GetJobResponse, error) { return call(ctx, d.api.GetJob, q) },
		GetWorkflow: func(q *apiv1.GetWorkflowRequest) (*apiv1.GetWorkflowResponse, error) {
			return call(ctx, d.api.GetWorkflow, q)
		},
		IsTransient: func(err error) bool {
			code := connect.CodeOf(err)
			return code == connect.CodeUnavailable || code == connect.CodeDeadlineExceeded ||
				code == connect.CodeResourceExhausted
		},
		Read: func(q *apiv1.ReadValueRequest) ([]byte, error) {
			doc, err := d.read(ctx, q, maxInputBytes)
			return []byte(doc.Text), err
		},
	}
}
