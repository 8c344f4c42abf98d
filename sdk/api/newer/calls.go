package newer

import (
	"context"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// Than takes a finished client, to which no interceptor can be added. So each call that has a field
// to check is wrapped here. A test fails if one is missing.

// checked makes a call if its request passes the checks.
func checked[Q, R any](ctx context.Context, n *node, r *Q, call func(context.Context, *Q) (*R, error)) (*R, error) {
	if err := n.check(ctx, any(r).(proto.Message)); err != nil {
		return nil, err
	}
	return call(ctx, r)
}

func (n *node) SubmitJobs(ctx context.Context, r *apiv1.SubmitJobsRequest) (*apiv1.SubmitJobsResponse, error) {
	for _, job := range r.GetJobs() {
		if err := CheckJob(ctx, n, job); err != nil {
			return nil, err
		}
	}
	res, err := n.FanfoldClient.SubmitJobs(ctx, r)
	if err == nil {
		Explain(ctx, n, res.GetResults())
	}
	return res, err
}

func (n *node) CancelJob(ctx context.Context, r *apiv1.CancelJobRequest) (*apiv1.CancelJobResponse, error) {
	return checked(ctx, n, r, n.FanfoldClient.CancelJob)
}

func (n *node) CreateLink(ctx context.Context, r *apiv1.CreateLinkRequest) (*apiv1.CreateLinkResponse, error) {
	return checked(ctx, n, r, n.FanfoldClient.CreateLink)
}

func (n *node) DeleteLimit(ctx context.Context, r *apiv1.DeleteLimitRequest) (*apiv1.DeleteLimitResponse, error) {
	return checked(ctx, n, r, n.FanfoldClient.DeleteLimit)
}

func (n *node) ForkJob(ctx context.Context, r *apiv1.ForkJobRequest) (*apiv1.ForkJobResponse, error) {
	return checked(ctx, n, r, n.FanfoldClient.ForkJob)
}

func (n *node) ListJobs(ctx context.Context, r *apiv1.ListJobsRequest) (*apiv1.ListJobsResponse, error) {
	res, err := checked(ctx, n, r, n.FanfoldClient.ListJobs)
	// A load balancer may have sent the request to another node than the question for its version.
	searchesInputs := len(r.GetWhereInput()) > 0 || len(r.GetWords()) > 0
	if err == nil && searchesInputs && res.Unsearched == nil {
		return nil, conflict("a node runs an older version that does not support " + inputSearches +
			": upgrade the nodes first")
	}
	return res, err
}

const inputSearches = "searching the inputs of jobs"

func (n *node) PreviewBulk(ctx context.Context, r *apiv1.PreviewBulkRequest) (*apiv1.PreviewBulkResponse, error) {
	return checked(ctx, n, r, n.FanfoldClient.PreviewBulk)
}

func (n *node) PreviewRerun(ctx context.Context, r *apiv1.PreviewRerunRequest) (*apiv1.PreviewRerunResponse, error) {
	return checked(ctx, n, r, n.FanfoldClient.PreviewRerun)
}

func (n *node) ReadValue(
	ctx context.Context, r *apiv1.ReadValueRequest,
) (*connect.ServerStreamForClient[apiv1.ReadValueResponse], error) {
	return checked(ctx, n, r, n.FanfoldClient.ReadValue)
}

func (n *node) RetryJob(ctx context.Context, r *apiv1.RetryJobRequest) (*apiv1.RetryJobResponse, error) {
	return checked(ctx, n, r, n.FanfoldClient.RetryJob)
}

func (n *node) RetryJobWithInput(
	ctx context.Context, r *apiv1.RetryJobWithInputRequest,
) (*apiv1.RetryJobResponse, error) {
	return checked(ctx, n, r, n.FanfoldClient.RetryJobWithInput)
}

func (n *node) SendSignal(ctx context.Context, r *apiv1.SendSignalRequest) (*apiv1.SendSignalResponse, error) {
	return checked(ctx, n, r, n.FanfoldClient.SendSignal)
}

func (n *node) SetLimit(ctx context.Context, r *apiv1.SetLimitRequest) (*apiv1.SetLimitResponse, error) {
	return checked(ctx, n, r, n.FanfoldClient.SetLimit)
}

func (n *node) SetQueue(ctx context.Context, r *apiv1.SetQueueRequest) (*apiv1.SetQueueResponse, error) {
	return checked(ctx, n, r, n.FanfoldClient.SetQueue)
}

func (n *node) SetSchedule(ctx context.Context, r *apiv1.SetScheduleRequest) (*apiv1.SetScheduleResponse, error) {
	return checked(ctx, n, r, n.FanfoldClient.SetSchedule)
}

func (n *node) SetWebhook(ctx context.Context, r *apiv1.SetWebhookRequest) (*apiv1.SetWebhookResponse, error) {
	return checked(ctx, n, r, n.FanfoldClient.SetWebhook)
}

func (n *node) StartBulk(ctx context.Context, r *apiv1.StartBulkRequest) (*apiv1.StartBulkResponse, error) {
	return checked(ctx, n, r, n.FanfoldClient.StartBulk)
}

func (n *node) StartRedrive(ctx context.Context, r *apiv1.StartRedriveRequest) (*apiv1.StartRedriveResponse, error) {
	return checked(ctx, n, r, n.FanfoldClient.StartRedrive)
}
