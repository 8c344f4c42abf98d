package sdk

import (
	"context"
	"errors"
	"fmt"

	"connectrpc.com/connect"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// KnownJobs lists the jobs that exist, with their namespace and cluster.
type KnownJobs = apiv1.KnownJobsResponse

// KnownJobs reports which of up to 1,000 jobs exist in the client's namespace, finished or not. The
// read is linearizable, and a worker's token permits it. Nodes that predate this call cause an
// error that matches errors.ErrUnsupported.
func (c *Client) KnownJobs(ctx context.Context, ids ...string) (known *KnownJobs, err error) {
	err = c.retry(ctx, readCall, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		res, err := api.KnownJobs(ctx, connect.NewRequest(&apiv1.KnownJobsRequest{Namespace: c.cfg.Namespace, Ids: ids}))
		if err == nil {
			known = res.Msg
		}
		return err
	})
	// a newer node returns ErrConflict if its leader is older
	if connect.CodeOf(err) == connect.CodeUnimplemented || errors.Is(err, ErrConflict) {
		err = fmt.Errorf("%w: %w", errors.ErrUnsupported, err)
	}
	if err != nil {
		return nil, fmt.Errorf("sdk: known jobs: %w", err)
	}
	return known, nil
}
