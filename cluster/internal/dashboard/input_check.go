package dashboard

import (
	"context"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/cluster/statusview"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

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
