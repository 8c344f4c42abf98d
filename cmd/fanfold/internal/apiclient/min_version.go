package apiclient

import (
	"context"
	"sync/atomic"

	"connectrpc.com/connect"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/versioncheck"
)

// versionGuard rejects the calls to a node that is too old for this client, and might ignore a
// filter or a flag. It is safe for concurrent use.
//
// Unlike an SDK, a command does not start by asking for the cluster's status. So the guard asks
// once, and only before a request that an old node could misunderstand.
type versionGuard struct {
	node   apiv1connect.FanfoldClient // the client that the guard intercepts
	passed atomic.Bool
}

func (g *versionGuard) intercept(next connect.UnaryFunc) connect.UnaryFunc {
	return func(ctx context.Context, req connect.AnyRequest) (connect.AnyResponse, error) {
		if !g.passed.Load() && !meansTheSameToEveryNode(req.Any()) {
			if err := g.ask(ctx); err != nil {
				return nil, err
			}
		}
		res, err := next(ctx, req)
		if err != nil {
			return nil, err
		}
		if status, ok := res.Any().(*apiv1.ClusterStatusResponse); ok {
			g.passed.Store(versioncheck.Node(status) == nil)
		}
		return res, nil
	}
}

// ask fetches the node's status, and checks it.
func (g *versionGuard) ask(ctx context.Context) error {
	ctx, _ = connect.NewClientContext(ctx) // the headers of the intercepted call are not for this one
	status, err := g.node.ClusterStatus(ctx, &apiv1.ClusterStatusRequest{Brief: true})
	switch {
	case err == nil:
		return versioncheck.Node(status)
	case connect.CodeOf(err) == connect.CodePermissionDenied: // the token may still allow the request itself
		g.passed.Store(true)
		return nil
	}
	return err
}

// meansTheSameToEveryNode reports whether a request is one of the frequent ones that have not
// changed since the first release.
func meansTheSameToEveryNode(request any) bool {
	switch q := request.(type) {
	case *apiv1.ClusterStatusRequest, *apiv1.GetJobRequest, *apiv1.PollJobsRequest, *apiv1.PutChunkRequest:
		return true
	case *apiv1.SubmitJobsRequest:
		for _, job := range q.GetJobs() {
			if job.GetOptions().SizeVT() > 0 || job.GetSignal() != nil {
				return false
			}
		}
		return true
	}
	return false
}
