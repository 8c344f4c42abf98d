package api

import (
	"context"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/cluster/api/internal/authz"
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

var _ = declare("PreviewRerun", policy{roles: authz.Operate, scope: authz.Namespace})

// PreviewRerun is the dry run of RetryJob and ForkJob. It is a method of its own because an older
// node would ignore a dry-run field and perform the retry.
func (s *server) PreviewRerun(ctx context.Context, req *connect.Request[apiv1.PreviewRerunRequest]) (*connect.Response[apiv1.PreviewRerunResponse], error) {
	if req.Msg.GetFork() != nil {
		return onLeader(ctx, s, req, apiv1connect.FanfoldClient.PreviewRerun, s.previewFork)
	}
	return reading(ctx, s, req, false, apiv1connect.FanfoldClient.PreviewRerun, s.previewRetry)
}

func (s *server) previewRetry(v *fsm.View, q *apiv1.PreviewRerunRequest) (*apiv1.PreviewRerunResponse, error) {
	id, err := s.jobIn(q.GetId(), q.GetNamespace())
	if err != nil {
		return nil, err
	}
	plan, partial, err := v.RetryPlan(id)
	return &apiv1.PreviewRerunResponse{Steps: rerunSteps(plan), Partial: partial, Index: v.Index()}, err
}

func (s *server) previewFork(ctx context.Context, eng *engine.Engine, q *apiv1.PreviewRerunRequest) (*apiv1.PreviewRerunResponse, error) {
	id, err := s.steered(q.GetId(), q.GetNamespace())
	if err != nil {
		return nil, err
	}
	f, _, index, err := s.prepareFork(ctx, eng, id, q.GetFork())
	if err != nil {
		return nil, err
	}
	return &apiv1.PreviewRerunResponse{Steps: rerunSteps(f.Plan), Index: index}, nil
}

func rerunSteps(plan []fsm.RerunStep) []*apiv1.RerunStep {
	steps := make([]*apiv1.RerunStep, len(plan))
	for i, s := range plan {
		steps[i] = &apiv1.RerunStep{
			Name: s.Name, Action: rerunAction(s), Reason: s.Why,
			Items: s.Items, ItemsKept: s.ItemsKept, Steps: rerunSteps(s.Steps),
		}
		if !s.Child.IsZero() {
			steps[i].ChildJob = s.Child.String()
		}
	}
	return steps
}

func rerunAction(s fsm.RerunStep) string {
	switch {
	case s.Action == dag.RerunKeep:
		return "KEEP"
	case s.Action == dag.RerunOmit:
		return "SKIP"
	case s.Resumes:
		return "RESUME"
	}
	return "RUN"
}
