package dashboard

import (
	"context"
	"fmt"
	"net/url"
	"strings"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/cluster/dashboard/internal/jobtree"
	"github.com/fanfold/fanfold/cluster/glance"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// rerunView is the confirmation of a retry or a fork.
type rerunView struct {
	Job, From         string
	NewInput          bool // the fork gets another input, which is typed on this page
	Plan              lines[glance.RerunRow]
	Partial           bool
	Warnings, Signals []string
	Unsafe            bool // a rewind that is not offered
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
	v.Warnings = plan.GetWarnings()
	v.Signals = plan.GetSignals()
	v.Unsafe = plan.GetUnsafeRewind()
	return v, nil
}

// rewindHarm returns what a rewind would repeat or drop, or "". If the dry run fails, the page of
// the confirmation or the rewind itself reports that.
func rewindHarm(ctx context.Context, api apiv1connect.FanfoldHandler, namespace, id, from string) string {
	if from == "" {
		return ""
	}
	plan, _ := call(ctx, api.PreviewRerun, &apiv1.PreviewRerunRequest{Id: id, Namespace: namespace, RetryFrom: from})
	if !plan.GetUnsafeRewind() {
		return ""
	}
	return strings.Join(plan.GetWarnings(), "; ")
}

// rewindOffer is the button of a rewind, or with Harm the reason why there is none.
type rewindOffer struct{ Label, From, Harm string }

// rewindOffers returns the rewinds that apply to a journal entry.
func (d *dashboard) rewindOffers(ctx context.Context, n *jobtree.Node) (offers []rewindOffer) {
	add := func(label, from string) {
		harm := rewindHarm(ctx, d.api, n.Job.GetNamespace(), n.Job.GetId(), from)
		offers = append(offers, rewindOffer{Label: label, From: from, Harm: harm})
	}
	retryable := n.Job.GetState() == "FAILURE" || n.Job.GetState() == "CANCELED"
	if retryable || n.Parent.Step.GetState() == "RETRY" || n.Parent.Journal.GetHeld() != "" {
		add("Retry from here", fmt.Sprintf("%s:%d", n.Parent.Step.GetName(), n.Entry.GetNumber()))
	}
	if from := n.RewindAtEnd(); from != "" {
		add("Retry after this entry", from)
	}
	return offers
}
