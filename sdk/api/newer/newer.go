// Package newer (SDK plumbing) is the version check for a client that may be newer than its node
// (version skew).
//
// A node rejects a call that it does not know, but it ignores an unknown field: a job would run
// without its signal, or a filtered list would contain all jobs. So before the first request that
// uses such a field, the client asks the node for its version. Other requests cost nothing extra.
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

// since is the first version that knows the fields checked here, except the job filters
// (docs/formats.md).
const since = 3

// sinceJobFilters is the first version that filters jobs by queue, task, fairness key and time.
const sinceJobFilters = 5

// sinceTopLevel is the first version whose redrives can retry top-level jobs.
const sinceTopLevel = 6

// sinceRequests is the first version that knows requests, and shared scopes of unique keys.
const sinceRequests = 6

// sinceErrorFilters is the first version that filters jobs by their error.
const sinceErrorFilters = 8

// sinceQuestions is the first version whose links can answer a question.
const sinceQuestions = 9

// node is the client of one node, with version checks.
type node struct {
	apiv1connect.FanfoldClient
	// version caches the newest version that the node has reported. If it is too old for a request,
	// the node is asked again, because it may have been upgraded.
	version atomic.Uint32
}

// Than wraps the client of one node so that requests which the node would misunderstand fail with
// CONFLICT. Callers that submit over a stream must call [CheckJob] and [Explain] themselves.
func Than(api apiv1connect.FanfoldClient) apiv1connect.FanfoldClient {
	return &node{FanfoldClient: api}
}

// CheckJob returns an error with connect.CodeFailedPrecondition if the job uses a feature that the
// node lacks, or the error from asking for the node's version. It checks nothing unless api was
// returned by [Than].
func CheckJob(ctx context.Context, api apiv1connect.FanfoldClient, job *apiv1.Job) error {
	n, ok := api.(*node)
	switch {
	case !ok:
		return nil
	case job.GetSignal().GetRequest():
		return n.needVersion(ctx, sinceRequests, true, "requests")
	case job.GetOptions().GetUnique().GetSharedScope() != "" || job.GetOptions().GetUnique().GetOnConflict() == "wait":
		return n.needVersion(ctx, sinceRequests, true, "the conflict policy wait and shared scopes")
	case job.GetSignal() != nil:
		return n.need(ctx, true, "signals")
	case job.GetOptions().GetVersion() != "":
		return n.need(ctx, true, "jobs that are pinned to a version")
	}
	return n.need(ctx, len(job.GetOptions().GetAttributes()) > 0, "attributes of jobs")
}

// Explain rewrites the errors in results to suggest an upgrade if an older node rejected a graph.
// Such a node reports the features that it does not know as invalid. The texts matched here are
// those of releases before 0.4, so they do not follow a rewording.
func Explain(ctx context.Context, api apiv1connect.FanfoldClient, results []*apiv1.SubmitResult) {
	n, ok := api.(*node)
	older := false
	for _, r := range results {
		why, ofGraph := strings.CutPrefix(r.GetError().GetMessage(), "the graph is not right: ")
		if !ok || !ofGraph {
			continue
		}
		if strings.Contains(why, `unknown field "as"`) { // only a node before 0.4 says so
			r.Error.Message = "the node runs an older version that does not support Failed and StrictConditions (" + why + "): upgrade the nodes first"
			continue
		}
		older = older || connect.CodeOf(n.need(ctx, true, "")) == connect.CodeFailedPrecondition
		if !older {
			return
		}
		r.Error.Message = "the node runs an older version that does not support all of this graph (" + why + "): upgrade the nodes first"
	}
}

func (n *node) need(ctx context.Context, used bool, what string) error {
	return n.needVersion(ctx, since, used, what)
}

// needVersion returns an error that names the feature if it is used and the node is older than
// version.
func (n *node) needVersion(ctx context.Context, version uint32, used bool, what string) error {
	if !used || n.version.Load() >= version {
		return nil
	}
	status, err := n.ClusterStatus(ctx, connect.NewRequest(&apiv1.ClusterStatusRequest{Brief: true}))
	switch {
	case connect.CodeOf(err) == connect.CodePermissionDenied: // the token may still allow the request itself
	case err != nil:
		return err
	case status.Msg.GetNewestVersion() < version:
		text := "node " + status.Msg.GetNodeId() + " runs an older version that does not support " + what + ": upgrade the nodes first"
		rejection := connect.NewError(connect.CodeFailedPrecondition, errors.New(text))
		if detail, err := connect.NewErrorDetail(&apiv1.ErrorInfo{Code: "CONFLICT", Message: text}); err == nil {
			rejection.AddDetail(detail)
		}
		return rejection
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

func (n *node) SendSignal(ctx context.Context, r *connect.Request[apiv1.SendSignalRequest]) (*connect.Response[apiv1.SendSignalResponse], error) {
	if err := n.needVersion(ctx, sinceRequests, r.Msg.GetRequest(), "requests"); err != nil {
		return nil, err
	}
	return n.FanfoldClient.SendSignal(ctx, r)
}

func (n *node) CreateLink(
	ctx context.Context, r *connect.Request[apiv1.CreateLinkRequest],
) (*connect.Response[apiv1.CreateLinkResponse], error) {
	if err := n.needVersion(ctx, sinceQuestions, r.Msg.GetQuestion() != nil, "links to questions"); err != nil {
		return nil, err
	}
	return n.FanfoldClient.CreateLink(ctx, r)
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
	filtered = q.GetError() != "" || q.GetFingerprint() != ""
	if err := n.needVersion(ctx, sinceErrorFilters, filtered, "lists of jobs by error"); err != nil {
		return nil, err
	}
	return n.FanfoldClient.ListJobs(ctx, r)
}

func (n *node) StartRedrive(ctx context.Context, r *connect.Request[apiv1.StartRedriveRequest]) (*connect.Response[apiv1.StartRedriveResponse], error) {
	if err := n.needVersion(ctx, sinceTopLevel, r.Msg.GetTopLevel(), "redrives of top-level jobs"); err != nil {
		return nil, err
	}
	return n.FanfoldClient.StartRedrive(ctx, r)
}

func (n *node) ReadValue(ctx context.Context, r *connect.Request[apiv1.ReadValueRequest]) (*connect.ServerStreamForClient[apiv1.ReadValueResponse], error) {
	if err := n.need(ctx, r.Msg.GetPartial() || r.Msg.GetGraph(), "reading partial results or a job's graph"); err != nil {
		return nil, err
	}
	return n.FanfoldClient.ReadValue(ctx, r)
}
