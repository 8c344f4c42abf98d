package api

import (
	"context"
	"time"

	"github.com/fanfold/fanfold/cluster/internal/api/authz"
	"github.com/fanfold/fanfold/cluster/statusview"
	"github.com/fanfold/fanfold/engine"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

var _ = declare("ResumeCluster", policy{roles: authz.Admin, scope: authz.Cluster, audit: true, beforeUpgrade: true})

// ResumeCluster ends the pause of a restored cluster, or says what that would do.
func (s *server) ResumeCluster(
	ctx context.Context, req *apiv1.ResumeClusterRequest,
) (*apiv1.ResumeClusterResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.ResumeCluster, s.resumeCluster)
}

func (s *server) resumeCluster(
	ctx context.Context, eng *engine.Engine, q *apiv1.ResumeClusterRequest,
) (*apiv1.ResumeClusterResponse, error) {
	now := time.UnixMilli(s.host.Status().ClockMS)
	res, err := statusview.PreviewResume(ctx, s.host.Machine(), now)
	if err != nil || q.GetDryRun() {
		return res, err
	}
	return res, eng.ResumeCluster(ctx)
}
