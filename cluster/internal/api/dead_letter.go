package api

import (
	"context"
	"fmt"

	"github.com/fanfold/fanfold/cluster/internal/api/authz"
	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// deadGroupsMax limits the groups in one response.
const deadGroupsMax = 1000

var _ = declare("ListDead", policy{roles: authz.Read, scope: authz.Namespace})

func (s *server) ListDead(ctx context.Context, req *apiv1.ListDeadRequest) (*apiv1.ListDeadResponse, error) {
	return serveRead(ctx, s, req, isStale(req.GetConsistency()), apiv1connect.FanfoldClient.ListDead, listDead)
}

func listDead(v *fsm.View, q *apiv1.ListDeadRequest) (*apiv1.ListDeadResponse, error) {
	ns, size, after, err := convert.ParsePage(q, deadToken)
	if err != nil {
		return nil, err
	}
	filter, err := convert.ParseDeadFilter(q.GetFilter())
	if err != nil {
		return nil, err
	}
	all, next, err := v.Dead(ns, filter, after, size)
	if err != nil {
		return nil, err
	}
	res := &apiv1.ListDeadResponse{Index: v.Index()}
	for i := range all {
		res.Jobs = append(res.Jobs, convert.DeadJob(&all[i]))
	}
	if next != (fsm.DeadToken{}) {
		res.NextPageToken = fmt.Sprintf("%d.%s", next.FinishedMS, next.ID)
	}
	return res, nil
}

func deadToken(token string) (after fsm.DeadToken, err error) {
	var id string
	if _, err = fmt.Sscanf(token, "%d.%s", &after.FinishedMS, &id); err == nil {
		after.ID, err = convert.ParseJobID(id)
	}
	return after, err
}

var _ = declare("ListDeadGroups", policy{roles: authz.Read, scope: authz.Namespace})

func (s *server) ListDeadGroups(
	ctx context.Context, req *apiv1.ListDeadGroupsRequest,
) (*apiv1.ListDeadGroupsResponse, error) {
	return serveRead(ctx, s, req, isStale(req.GetConsistency()), apiv1connect.FanfoldClient.ListDeadGroups, listDeadGroups)
}

func listDeadGroups(v *fsm.View, q *apiv1.ListDeadGroupsRequest) (*apiv1.ListDeadGroupsResponse, error) {
	ns, err := convert.ParseNamespace(q.GetNamespace())
	if err != nil {
		return nil, err
	}
	filter, err := convert.ParseDeadFilter(q.GetFilter())
	if err != nil {
		return nil, err
	}
	list := v.DeadGroups
	if q.GetIgnoreAddresses() {
		list = v.DeadGroupsIgnoringAddresses
	}
	groups, partial, err := list(ns, filter)
	if err != nil {
		return nil, err
	}
	if len(groups) > deadGroupsMax {
		groups, partial = groups[:deadGroupsMax], true
	}
	res := &apiv1.ListDeadGroupsResponse{Partial: partial, Index: v.Index()}
	for i := range groups {
		g := &groups[i]
		res.Groups = append(res.Groups,
			&apiv1.DeadGroup{Fingerprint: convert.Fingerprint(g.Fingerprint), Jobs: g.Jobs, FirstMs: g.FirstMS, LastMs: g.LastMS,
				Newest: convert.DeadJob(&g.Newest), Workflows: g.Workflows, Queues: g.Queues,
				Messages: convert.ErrorMessages(g.Newest.ErrorType, &g.Messages)})
	}
	return res, nil
}

var _ = declare("DiscardJob", policy{roles: authz.Operate, scope: authz.Namespace, audit: true, queues: singleJob})

func (s *server) DiscardJob(ctx context.Context, req *apiv1.DiscardJobRequest) (*apiv1.DiscardJobResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.DiscardJob,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.DiscardJobRequest) (*apiv1.DiscardJobResponse, error) {
			id, err := s.jobIn(q.GetId(), q.GetNamespace())
			if err != nil {
				return nil, err
			}
			if err := s.requireForce(q, fsmpb.Bulk_DELETE, id); err != nil {
				return nil, err
			}
			c := &fsmpb.DiscardJob{Job: id[:], Reason: q.GetReason()}
			_, index, err := eng.JobCommand(ctx, &fsmpb.Command{Kind: &fsmpb.Command_DiscardJob{DiscardJob: c}})
			return &apiv1.DiscardJobResponse{Index: index}, err
		})
}
