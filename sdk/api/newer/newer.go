// Package newer (SDK plumbing) is the version check for a client that may be newer than its node
// (version skew).
//
// A node rejects a call that it does not know, but it ignores an unknown field: a job would run
// without its signal, or a filtered list would contain all jobs. So before the first request that
// uses such a field, the client asks the node for its version. Other requests cost nothing extra.
//
// The table in fields.go has the version of each field. Nodes apply it too.
package newer

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// sinceBranches is the first version whose graphs have branches, child jobs and compensation.
const sinceBranches = 3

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
	if !ok || n.version.Load() >= jobVersion(job) {
		return nil
	}
	return n.check(ctx, job)
}

// jobVersion returns the newest version that the client's checks require for a job, or 0. It keeps
// reflection out of submissions. A test compares it with the rows.
func jobVersion(job *apiv1.Job) uint32 {
	options := job.GetOptions()
	unique := options.GetUnique()
	switch {
	case job.GetSignal().GetRequest(), unique.GetSharedScope() != "", unique.GetOnConflict() == "wait":
		return 6
	case job.GetSignal() != nil, options.GetVersion() != "", len(options.GetAttributes()) > 0:
		return 3
	}
	return 0
}

// Explain rewrites the errors in results to suggest an upgrade if an older node rejected a graph.
// Such a node reports the features that it does not know as invalid. The texts matched here are
// those of older releases, so they do not follow a rewording.
func Explain(ctx context.Context, api apiv1connect.FanfoldClient, results []*apiv1.SubmitResult) {
	n, ok := api.(*node)
	older := false
	for _, r := range results {
		if ok && strings.Contains(r.GetError().GetMessage(), `unknown field "undo_uncertain"`) {
			r.Error.Message += ": the leader runs an older version, so upgrade the nodes first"
			continue
		}
		why, ofGraph := strings.CutPrefix(r.GetError().GetMessage(), "the graph is not right: ")
		if !ok || !ofGraph {
			continue
		}
		if strings.Contains(why, `unknown field "as"`) { // only a node before 0.4 says so
			r.Error.Message = "the node runs an older version that does not support Failed and StrictConditions (" + why + "): upgrade the nodes first"
			continue
		}
		older = older || connect.CodeOf(n.needBinary(ctx, sinceBranches, "")) == connect.CodeFailedPrecondition
		if !older {
			return
		}
		r.Error.Message = "the node runs an older version that does not support all of this graph (" + why + "): upgrade the nodes first"
	}
}

// check applies the client's side of the rows to a request.
func (n *node) check(ctx context.Context, request proto.Message) error {
	m := request.ProtoReflect()
	for _, use := range Uses(m.Descriptor()) {
		var err error
		switch {
		case use.client == askBinary && use.In(m):
			err = n.needBinary(ctx, use.Since, use.Feature)
		case use.client == askCluster && use.In(m):
			err = n.needCluster(ctx, use.Row)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// needBinary returns an error that names the feature if the node's binary is older than version.
func (n *node) needBinary(ctx context.Context, version uint32, feature string) error {
	if n.version.Load() >= version {
		return nil
	}
	status, err := n.ClusterStatus(ctx, &apiv1.ClusterStatusRequest{Brief: true})
	switch {
	case connect.CodeOf(err) == connect.CodePermissionDenied: // the token may still allow the request itself
	case err != nil:
		return err
	case status.GetNewestVersion() < version:
		return conflict("node " + status.GetNodeId() + " runs an older version that does not support " +
			feature + ": upgrade the nodes first")
	default:
		version = status.GetNewestVersion()
	}
	n.version.Store(version)
	return nil
}

// needCluster returns an error if the cluster's version is older than the row's.
func (n *node) needCluster(ctx context.Context, row *Row) error {
	status, err := n.ClusterStatus(ctx, &apiv1.ClusterStatusRequest{Brief: true})
	switch {
	case connect.CodeOf(err) == connect.CodePermissionDenied: // as in needBinary
		return nil
	case err == nil && status.GetClusterVersion() < row.Since:
		return conflict(row.Rejection())
	}
	return err
}

// Rejection is the message for a request that uses the row's fields before the upgrade is finished.
func (r *Row) Rejection() string {
	return "support for " + r.Feature + " requires a finished cluster upgrade: " +
		"upgrade all nodes, then run `fanfold cluster upgrade finish`"
}

func conflict(text string) error {
	rejection := connect.NewError(connect.CodeFailedPrecondition, errors.New(text))
	if detail, err := connect.NewErrorDetail(&apiv1.ErrorInfo{Code: "CONFLICT", Message: text}); err == nil {
		rejection.AddDetail(detail)
	}
	return rejection
}
