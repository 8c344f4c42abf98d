package api

import (
	"context"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/versioncheck"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

// MinVersionHeader is set in the responses to ClusterStatus, to the oldest cluster version at which
// the node runs jobs. Releases up to 0.9 run them at every version, and do not set it.
const MinVersionHeader = "Fanfold-Min-Version"

// checkSuspension rejects a call that a suspended leader does not serve: one below engine.MinVersion,
// or paused after a restore. The engine would reject its commands too. But a handler might first
// find another reason, or report the rejection for a single job, and a client takes either for final.
func checkSuspension(eng *engine.Engine, request proto.Message) error {
	suspension := eng.CheckRunning()
	if suspension == nil {
		return nil
	}
	switch p := policyByRequest[proto.MessageName(request)]; {
	case p.roles.Has(fsm.RoleRead) || p.beforeUpgrade:
		return nil
	case p.audit: // the changes that people make, for which the pause exists
		return eng.CheckUpgraded()
	}
	return suspension
}

// requireVersion rejects a call until the cluster has been upgraded to version. The engine checks
// the kinds of commands, and checkFields the fields of requests. This is for the rest, such as a
// preview, or a new call that sets a new field of an old command.
func (s *server) requireVersion(version uint32, feature string) error {
	if s.host.Machine().Version() < version {
		return convert.Refuse(fsm.CodeConflict,
			feature+" requires a finished cluster upgrade: run `fanfold cluster upgrade finish`")
	}
	return nil
}

// earlyField returns the newest row with the given policy that a request uses before the cluster has
// its version, as far as this node knows, or nil.
func (s *server) earlyField(request proto.Message, policy versioncheck.Policy) *versioncheck.Row {
	version := s.host.Machine().Version()
	if version >= s.cfg.fields.Newest() {
		return nil
	}
	m := request.ProtoReflect()
	for _, use := range s.cfg.fields.Uses(m.Descriptor()) {
		nestedRead := policy == versioncheck.ServeLocally && len(use.Path) > 1
		if use.Before != policy || nestedRead {
			continue
		}
		if version < use.Since && use.In(m) {
			return use.Row
		}
	}
	return nil
}

// checkFields rejects an authorized request that uses a field too early. Its error is ready for the
// wire.
func (s *server) checkFields(ctx context.Context, request proto.Message, leading bool) error {
	row := s.earlyField(request, versioncheck.Reject)
	if row == nil {
		return nil
	}
	if !leading {
		// The rejection is final, and this node may only have missed the end of the upgrade.
		if version, err := s.leaderVersion(ctx); err != nil || version >= row.Since {
			return err
		}
	}
	return s.fail(convert.Refuse(fsm.CodeConflict, row.Rejection()))
}

// leaderVersion asks the leader for the cluster's version, on behalf of the caller. If the caller
// may not ask, it returns this node's.
func (s *server) leaderVersion(ctx context.Context) (uint32, error) {
	req := &apiv1.ClusterStatusRequest{Brief: true}
	status, err := forward(ctx, s, req, apiv1connect.FanfoldClient.ClusterStatus)
	switch {
	case err == nil:
		return status.GetClusterVersion(), nil
	case connect.CodeOf(err) == connect.CodePermissionDenied:
		return s.host.Machine().Version(), nil
	case wire.ErrorInfo(err).GetCode() == convert.CodeOutcomeUnknown: // the caller's request was not sent
		return 0, wireError(&apiv1.ErrorInfo{
			Code: convert.CodeNoLeader, RetryAfterMs: noLeaderRetryMS, Message: "the leader is unreachable; try again",
		})
	}
	return 0, err
}
