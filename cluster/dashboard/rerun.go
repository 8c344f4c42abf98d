package dashboard

import (
	"context"
	"net/url"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/cluster/glance"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// rerunView is the confirmation of a retry or a fork.
type rerunView struct {
	Job, From string
	NewInput  bool // the fork gets another input, which is typed on this page
	Plan      lines[glance.RerunRow]
	Partial   bool
	// Refusal says why there is no plan. The button stays: during a rolling upgrade a retry works
	// before its dry run does.
	Refusal string
}

func (d *dashboard) retry(ctx context.Context, q url.Values, _ *pageState) (any, error) {
	return d.rerun(ctx, q, nil)
}

func (d *dashboard) fork(ctx context.Context, q url.Values, _ *pageState) (any, error) {
	fork := &apiv1.ForkPreview{From: q.Get("from")}
	if q.Has("new_input") {
		// The plan depends on whether the input changes, not on its value, which thus stays out
		// of the page's address.
		fork.Input = &apiv1.Value{Inline: []byte("null")}
	}
	return d.rerun(ctx, q, fork)
}

func (d *dashboard) rerun(ctx context.Context, q url.Values, fork *apiv1.ForkPreview) (any, error) {
	v := &rerunView{Job: q.Get("id"), From: q.Get("from"), NewInput: fork.GetInput() != nil}
	plan, err := call(ctx, d.api.PreviewRerun, &apiv1.PreviewRerunRequest{Id: v.Job, Namespace: q.Get("namespace"), Fork: fork, RetryFrom: v.From})
	if connect.CodeOf(err) == connect.CodeNotFound {
		return nil, err
	}
	if err != nil {
		v.Refusal = errorText(err)
	}
	v.Plan, v.Partial = first(glance.RerunRows(plan.GetSteps())), plan.GetPartial()
	return v, nil
}
