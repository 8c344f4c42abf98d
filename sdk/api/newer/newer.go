// Package newer is for a client that may be newer than its node. A call that a node does not know fails by itself. A field that it does not know
// is passed over: the job would run without its signal, the list be one of all jobs. So before the first request with such a field, the node is
// asked what it knows. Other requests cost nothing more.
package newer

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"

	"connectrpc.com/connect"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// since is the version of the programs that know all fields below (docs/formats.md).
const since = 3

// sinceJobFilters is the version that filters jobs by queue, task, fairness key and time.
const sinceJobFilters = 5

type node struct {
	apiv1connect.FanfoldClient
	version atomic.Uint32 // the newest that it has reported; if too old, it is asked again, for it may have been upgraded
}

// Than is the API of one node, which refuses with CONFLICT what the node would misunderstand. Who submits by a stream calls CheckJob and Explain.
func Than(api apiv1connect.FanfoldClient) apiv1connect.FanfoldClient {
	return &node{FanfoldClient: api}
}

// CheckJob returns the refusal of a job, with connect.CodeFailedPrecondition, or why the node cannot be asked. api is one that Than has made.
func CheckJob(ctx context.Context, api apiv1connect.FanfoldClient, job *apiv1.Job) error {
	n, ok := api.(*node)
	switch {
	case !ok:
		return nil
	case job.GetSignal() != nil:
		return n.need(ctx, true, "signals")
	case job.GetOptions().GetVersion() != "":
		return n.need(ctx, true, "jobs that are pinned to a version")
	}
	return n.need(ctx, len(job.GetOptions().GetAttributes()) > 0, "attributes of jobs")
}

// Explain rewords the refusals of graphs by an older node, which calls wrong what it does not know.
func Explain(ctx context.Context, api apiv1connect.FanfoldClient, results []*apiv1.SubmitResult) {
	n, ok := api.(*node)
	older := false
	for _, r := range results {
		why, ofGraph := strings.CutPrefix(r.GetError().GetMessage(), "the graph is not right: ")
		if !ok || !ofGraph {
			continue
		}
		if older = older || connect.CodeOf(n.need(ctx, true, "")) == connect.CodeFailedPrecondition; !older {
			return
		}
		r.Error.Message = "the node runs an older version that does not support all of this graph (" + why + "): upgrade the nodes first"
	}
}

func (n *node) need(ctx context.Context, used bool, what string) error {
	return n.needVersion(ctx, since, used, what)
}

func (n *node) needVersion(ctx context.Context, version uint32, used bool, what string) error {
	if !used || n.version.Load() >= version {
		return nil
	}
	status, err := n.ClusterStatus(ctx, connect.NewRequest(&apiv1.ClusterStatusRequest{Brief: true}))
	switch {
	case connect.CodeOf(err) == connect.CodePermissionDenied: // not for this token: the call itself may be
	case err != nil:
		return err
	case status.Msg.GetNewestVersion() < version:
		text := "node " + status.Msg.GetNodeId() + " runs an older version that does not support " + what + ": upgrade the nodes first"
		refusal := connect.NewError(connect.CodeFailedPrecondition, errors.New(text))
		if detail, err := connect.NewErrorDetail(&apiv1.ErrorInfo{Code: "CONFLICT", Message: text}); err == nil {
			refusal.AddDetail(detail)
		}
		return refusal
	}
	if err == nil {
		version = status.Msg.GetNewestVersion()
	}
	n.version.Store(version)
	return nil
}

func (n *node) SubmitJobs(ctx context.Context, r *connect.Request[apiv1.SubmitJobsRequest]) (*connect.Response[apiv1.SubmitJobsResponse], error) {
	for _, job := range r.Msg.GetJobs() {
		if err := CheckJob(ctx, n, job); err != nil {
			return nil, err
		}
	}
	res, err := n.FanfoldClient.SubmitJobs(ctx, r)
	if err == nil {
		Explain(ctx, n, res.Msg.GetResults())
	}
	return res, err
}

func (n *node) SetSchedule(ctx context.Context, r *connect.Request[apiv1.SetScheduleRequest]) (*connect.Response[apiv1.SetScheduleResponse], error) {
	if err := CheckJob(ctx, n, &apiv1.Job{Options: r.Msg.GetSchedule().GetOptions()}); err != nil {
		return nil, err
	}
	return n.FanfoldClient.SetSchedule(ctx, r)
}

func (n *node) SetWebhook(ctx context.Context, r *connect.Request[apiv1.SetWebhookRequest]) (*connect.Response[apiv1.SetWebhookResponse], error) {
	source := r.Msg.GetSource()
	if err := n.need(ctx, source.GetSignal() != "", "signals"); err != nil {
		return nil, err
	}
	if err := CheckJob(ctx, n, &apiv1.Job{Options: source.GetOptions()}); err != nil {
		return nil, err
	}
	return n.FanfoldClient.SetWebhook(ctx, r)
}

func (n *node) ListJobs(ctx context.Context, r *connect.Request[apiv1.ListJobsRequest]) (*connect.Response[apiv1.ListJobsResponse], error) {
	q := r.Msg
	filtered := q.GetScheduled() || len(q.GetWhere()) > 0 || q.GetText() != "" || q.GetPartOf() != ""
	if err := n.need(ctx, filtered, "lists of jobs by attribute, text, parent or start time"); err != nil {
		return nil, err
	}
	filtered = q.GetQueue() != "" || q.GetTask() != "" || q.GetPartition() != "" || q.GetTime() != nil || q.GetWithErrors()
	if err := n.needVersion(ctx, sinceJobFilters, filtered, "lists of jobs by queue, task, fairness key, time or errors"); err != nil {
		return nil, err
	}
	return n.FanfoldClient.ListJobs(ctx, r)
}

func (n *node) ReadValue(ctx context.Context, r *connect.Request[apiv1.ReadValueRequest]) (*connect.ServerStreamForClient[apiv1.ReadValueResponse], error) {
	if err := n.need(ctx, r.Msg.GetPartial() || r.Msg.GetGraph(), "reading partial results or a job's graph"); err != nil {
		return nil, err
	}
	return n.FanfoldClient.ReadValue(ctx, r)
}
