package api

import (
	"context"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/sdk/api/newer"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

// The node's side of the table in sdk/api/newer/fields.go.

// earlyField returns the newest row with the given policy that a request uses before the cluster has
// its version, as far as this node knows, or nil.
func (s *server) earlyField(request proto.Message, policy newer.Policy) *newer.Row {
	version := s.host.Machine().Version()
	if version >= fsm.Version {
		return nil
	}
	m := request.ProtoReflect()
	for _, use := range newer.Uses(m.Descriptor()) {
		nestedRead := policy == newer.ServeLocally && len(use.Path) > 1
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
	row := s.earlyField(request, newer.Reject)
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

// parseReports converts reports without the fields that the cluster's version lacks. It is
// handwritten for speed, and a test compares it with the table.
func parseReports(
	session uint64, reports []*apiv1.Report, version uint32,
) ([]*fsmpb.Command, []fsm.Fence, engine.Acks) {
	if version >= fsm.Version {
		return convert.ParseReports(session, reports)
	}
	for _, r := range reports {
		if r.GetBegun() != nil && version < fsm.VersionBegunSteps {
			r.Begun = nil
		}
	}
	cmds, fences, wrong := convert.ParseReports(session, reports)
	for _, c := range cmds {
		if f := c.GetFailTask(); f.GetStuck() && version < fsm.VersionAnnounce {
			f.Stuck = false
		}
		if f := c.GetFailTask(); f.GetCrash() && version < fsm.VersionProcessCrash {
			f.Crash = false
		}
		if e := c.GetFailTask().GetError(); e.GetDetails() != "" && version < fsm.VersionErrorDetails {
			e.Details = ""
		}
		if f := c.GetFailTask(); f.GetStep() != nil && version < fsm.VersionFunctions {
			f.Step = nil
		}
		if f := c.GetFailTask(); f != nil && version < fsm.VersionHolds {
			f.HeldAt = 0
			if f.Step != nil {
				f.Step.TookMs, f.Step.Retry, f.Step.Request = 0, nil, nil
			}
		}
		if f := c.GetFailTask(); f != nil && version < fsm.VersionUnreachable {
			f.UnreachableMs = 0
		}
		if done := c.GetCompleteTask(); len(done.GetReplies()) > 0 && version < fsm.VersionRequests {
			done.Replies = nil
		}
		if r := c.GetReleaseTask(); r != nil {
			r.LeaseLost = r.LeaseLost && version >= fsm.VersionSilence
			r.Unstarted = r.Unstarted && version >= fsm.VersionAtMostOnce
		}
	}
	return cmds, fences, wrong
}
