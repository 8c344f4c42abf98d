package sdk

import (
	"context"
	"fmt"

	"connectrpc.com/connect"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// VersionStatus is a workflow version that unfinished jobs use, with the worker version that they
// are pinned to.
type VersionStatus = apiv1.VersionStatus

// OnVersion pins a job and its child jobs to a worker version: only workers with that
// WorkerConfig.Version run their tasks.
func OnVersion(version string) SubmitOption {
	return submitFunc(func(s *submitSettings) {
		if !validName(version) {
			s.fail("OnVersion(%q): %w: %s", version, ErrInvalid, nameRule)
		}
		s.options().Version = version
	})
}

// Bind pins an existing job to a worker version, or unpins it if version is empty. Running tasks
// finish where they are.
func (c *Client) Bind(ctx context.Context, id, version string) error {
	return c.mutate(ctx, "bind job "+id, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		_, err := api.BindJob(ctx, connect.NewRequest(&apiv1.BindJobRequest{Id: id, Namespace: c.cfg.Namespace, Version: version}))
		return err
	}, nil)
}

// Roll moves all unfinished jobs of a workflow from one worker version to another, and returns
// their number. An empty workflow selects all workflows. An empty version means unpinned: any
// worker may run the job.
func (c *Client) Roll(ctx context.Context, workflow, from, to string) (jobs int, err error) {
	q := &apiv1.RollJobsRequest{Namespace: c.cfg.Namespace, Workflow: workflow, From: from, To: to}
	for more := true; more && err == nil; more = q.PageToken != "" {
		err = c.mutate(ctx, fmt.Sprintf("roll jobs from version %q to %q", from, to), func(ctx context.Context, api apiv1connect.FanfoldClient) error {
			res, err := api.RollJobs(ctx, connect.NewRequest(q))
			if err == nil {
				jobs, q.PageToken = jobs+int(res.Msg.Jobs), res.Msg.NextPageToken
			}
			return err
		}, nil)
	}
	return jobs, err
}

// Versions lists the versions of a workflow that unfinished jobs use, and the workers that serve
// them. An empty workflow selects all. A worker version that no job is pinned to is listed with an
// empty Workflow.
func (c *Client) Versions(ctx context.Context, workflow string) (all []*VersionStatus, err error) {
	err = c.retry(ctx, readCall, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		res, err := api.ListVersions(ctx, connect.NewRequest(&apiv1.ListVersionsRequest{Namespace: c.cfg.Namespace, Workflow: workflow}))
		if err == nil {
			all = res.Msg.Versions
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("sdk: versions: %w", err)
	}
	return all, nil
}
