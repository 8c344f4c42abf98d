package sdk

import (
	"context"
	"fmt"

	"connectrpc.com/connect"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// Explanation says why a task has not finished.
type Explanation = apiv1.ExplainTaskResponse

// ExplainOption selects what [Client.Explain] describes. The default is the job's most relevant
// step.
type ExplainOption func(*apiv1.ExplainTaskRequest)

// OfStep selects a step. An Each or a Fold is explained as a whole.
func OfStep(name string) ExplainOption {
	return func(q *apiv1.ExplainTaskRequest) { q.Step = name }
}

// OfItem selects one item of an Each.
func OfItem(step string, shard uint64) ExplainOption {
	return func(q *apiv1.ExplainTaskRequest) { q.Step, q.Shard = step, &shard }
}

// Explain diagnoses a stuck job. It reports what a task is waiting for: a pause, a due time, a
// unique key, a dependency, a limit (with its position), a worker or a free slot; or where and
// since when it is running. If the cluster has no leader, one node responds from its own state,
// with Stale set and NO_QUORUM as the first reason.
func (c *Client) Explain(ctx context.Context, id string, opts ...ExplainOption) (*Explanation, error) {
	q := &apiv1.ExplainTaskRequest{Id: id, Namespace: c.cfg.Namespace}
	for _, o := range opts {
		o(q)
	}
	var e *Explanation
	err := c.retry(ctx, readCall, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		res, err := api.ExplainTask(ctx, connect.NewRequest(q))
		if err == nil {
			e = res.Msg
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("sdk: explain job %s: %w", id, err)
	}
	return e, nil
}
