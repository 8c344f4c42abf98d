package sdk

import (
	"context"
	"errors"
	"fmt"

	"connectrpc.com/connect"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// KnownJobs is which of some jobs there are, and in which namespace of which cluster.
type KnownJobs = apiv1.KnownJobsResponse

// KnownJobs says which of up to 1,000 jobs the client's namespace has, ended or not, by a linearizable read. The token of a worker may ask it. An
// error that Is errors.ErrUnsupported comes from nodes that are older than this call.
func (c *Client) KnownJobs(ctx context.Context, ids ...string) (known *KnownJobs, err error) {
	err = c.retry(ctx, reading, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		res, err := api.KnownJobs(ctx, connect.NewRequest(&apiv1.KnownJobsRequest{Namespace: c.cfg.Namespace, Ids: ids}))
		if err == nil {
			known = res.Msg
		}
		return err
	})
	if connect.CodeOf(err) == connect.CodeUnimplemented || errors.Is(err, ErrConflict) { // the second by a newer node, of its leader
		err = fmt.Errorf("%w: %w", errors.ErrUnsupported, err)
	}
	if err != nil {
		return nil, fmt.Errorf("sdk: known jobs: %w", err)
	}
	return known, nil
}
