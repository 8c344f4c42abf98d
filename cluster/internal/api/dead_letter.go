package api

import (
	"context"
	"fmt"

	"github.com/oklog/ulid/v2"

	"github.com/fanfold/fanfold/cluster/internal/api/authz"
	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/dag/wording"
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

var _ = declare("StartRedrive", policy{
	roles: authz.Operate, scope: authz.Namespace, audit: true, target: creationTarget, queues: startRedriveQueues,
})

func (s *server) StartRedrive(
	ctx context.Context, req *apiv1.StartRedriveRequest,
) (*apiv1.StartRedriveResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.StartRedrive,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.StartRedriveRequest) (*apiv1.StartRedriveResponse, error) {
			id, err := redriveID(q.GetId())
			if err != nil {
				return nil, err
			}
			ns, err := convert.ParseNamespace(q.GetNamespace())
			if err != nil {
				return nil, err
			}
			filter, err := convert.ParseDeadFilter(q.GetFilter())
			if err != nil {
				return nil, err
			}
			existing, index, err := eng.StartRedrive(ctx, &fsmpb.StartRedrive{Id: id[:], Namespace: ns, Filter: filter,
				Jobs: q.GetJobs(), PeriodMs: q.GetPeriodMs(), Discard: q.GetDiscard(), Reason: q.GetReason(), TopLevel: q.GetTopLevel()})
			return &apiv1.StartRedriveResponse{Id: id.String(), Existing: existing, Index: index}, err
		})
}

// redriveID parses the ID that a caller has chosen, or chooses one.
func redriveID(text string) (fsm.JobID, error) {
	if text == "" {
		return fsm.JobID(ulid.Make()), nil
	}
	return convert.ParseJobID(text)
}

var _ = declare("StopRedrive", policy{
	roles: authz.Operate, scope: authz.Namespace, audit: true, queues: stopRedriveQueues,
})

func (s *server) StopRedrive(ctx context.Context, req *apiv1.StopRedriveRequest) (*apiv1.StopRedriveResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.StopRedrive,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.StopRedriveRequest) (*apiv1.StopRedriveResponse, error) {
			id, err := convert.ParseJobID(q.GetId())
			if err != nil {
				return nil, err
			}
			ns, err := convert.ParseNamespace(q.GetNamespace())
			if err != nil {
				return nil, err
			}
			ended, index, err := eng.StopRedrive(ctx, ns, id)
			return &apiv1.StopRedriveResponse{Index: index, Ended: ended}, err
		})
}

var _ = declare("ListRedrives", policy{roles: authz.Read, scope: authz.Namespace})

func (s *server) ListRedrives(
	ctx context.Context, req *apiv1.ListRedrivesRequest,
) (*apiv1.ListRedrivesResponse, error) {
	return serveRead(ctx, s, req, isStale(req.GetConsistency()), apiv1connect.FanfoldClient.ListRedrives, listRedrives)
}

func listRedrives(v *fsm.View, q *apiv1.ListRedrivesRequest) (*apiv1.ListRedrivesResponse, error) {
	ns, err := convert.ParseNamespace(q.GetNamespace())
	if err != nil {
		return nil, err
	}
	all, err := v.Redrives(ns)
	if err != nil {
		return nil, err
	}
	res := &apiv1.ListRedrivesResponse{Index: v.Index()}
	for _, r := range all {
		res.Redrives = append(res.Redrives,
			&apiv1.Redrive{Id: r.ID.String(), State: r.State.String(), Filter: convert.DeadFilter(r.Start.GetFilter()),
				Jobs: r.Start.GetJobs(), PeriodMs: r.Start.GetPeriodMs(), Discard: r.Start.GetDiscard(), Reason: r.Start.GetReason(),
				StartedMs: r.StartedMS, EndedMs: r.EndedMS, Done: r.Done, Refused: r.Refused, Refusal: wording.Text(r.Refusal),
				TopLevel: r.Start.GetTopLevel()})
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
			c := &fsmpb.DiscardJob{Job: id[:], Reason: q.GetReason()}
			_, index, err := eng.JobCommand(ctx, &fsmpb.Command{Kind: &fsmpb.Command_DiscardJob{DiscardJob: c}})
			return &apiv1.DiscardJobResponse{Index: index}, err
		})
}
