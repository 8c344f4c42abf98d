package api

import (
	"context"
	"slices"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/cluster/api/internal/authz"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// namespacesKnown refuses what nodes with an older program would stop at.
func (s *server) namespacesKnown() error {
	return s.requireVersion(fsm.VersionNamespaces,
		"namespace quotas and deletion require a finished cluster upgrade: upgrade "+
			"all nodes, then run `fanfold cluster upgrade finish`")
}

var _ = declare("SetNamespace", policy{roles: authz.Operate, scope: authz.Cluster, audit: true})

func (s *server) SetNamespace(ctx context.Context, req *connect.Request[apiv1.SetNamespaceRequest]) (*connect.Response[apiv1.SetNamespaceResponse], error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.SetNamespace,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.SetNamespaceRequest) (*apiv1.SetNamespaceResponse, error) {
			if err := checkName("namespace", q.GetName()); err != nil {
				return nil, err
			}
			if err := s.namespacesKnown(); err != nil {
				return nil, err
			}
			c := &fsmpb.SetNamespace{Name: q.GetName()}
			if p := q.GetQuota(); p != nil {
				c.Jobs, c.Bytes, c.Slots = p.Jobs, p.Bytes, p.Slots
				if p.Rate != nil {
					c.Rate = &fsmpb.Rate{N: p.Rate.N, PeriodMs: p.Rate.PeriodMs}
				}
			}
			index, err := eng.SetNamespace(ctx, c)
			return &apiv1.SetNamespaceResponse{Index: index}, err
		})
}

var _ = declare("GetNamespace", policy{roles: authz.Read, scope: authz.Namespace, target: namespaceTarget})

func (s *server) GetNamespace(ctx context.Context, req *connect.Request[apiv1.GetNamespaceRequest]) (*connect.Response[apiv1.GetNamespaceResponse], error) {
	return reading(ctx, s, req, stale(req.Msg.GetConsistency()), apiv1connect.FanfoldClient.GetNamespace,
		func(v *fsm.View, q *apiv1.GetNamespaceRequest) (*apiv1.GetNamespaceResponse, error) {
			name, err := namespaceOf(q.GetName())
			if err != nil {
				return nil, err
			}
			n, err := v.Namespace(name)
			if err != nil {
				return nil, err
			}
			if n.Empty() {
				return nil, refuse(fsm.CodeNotFound, "no jobs or settings in namespace "+name+": list namespaces with `fanfold namespace list`")
			}
			return &apiv1.GetNamespaceResponse{Namespace: namespaceTo(&n), Index: v.Index()}, nil
		})
}

func namespaceTarget(_ *server, _ *actor, msg proto.Message) *place {
	return &place{namespace: namespaceOr(msg.(*apiv1.GetNamespaceRequest).GetName())}
}

var _ = declare("ListNamespaces", policy{roles: authz.Read, scope: authz.Unscoped})

// ListNamespaces leaves out what the caller's token is not good for.
func (s *server) ListNamespaces(ctx context.Context, req *connect.Request[apiv1.ListNamespacesRequest]) (*connect.Response[apiv1.ListNamespacesResponse], error) {
	res, err := reading(ctx, s, req, stale(req.Msg.GetConsistency()), apiv1connect.FanfoldClient.ListNamespaces,
		func(v *fsm.View, _ *apiv1.ListNamespacesRequest) (*apiv1.ListNamespacesResponse, error) {
			all, err := v.Namespaces()
			if err != nil {
				return nil, err
			}
			res := &apiv1.ListNamespacesResponse{Index: v.Index()}
			for i := range all {
				res.Namespaces = append(res.Namespaces, namespaceTo(&all[i]))
			}
			return res, nil
		})
	if a := actorOf(ctx); err == nil && a != nil {
		res.Msg.Namespaces = slices.DeleteFunc(res.Msg.Namespaces, func(n *apiv1.Namespace) bool { return !a.bound.HasNamespace(n.GetName()) })
	}
	return res, err
}

var _ = declare("DeleteNamespace", policy{roles: authz.Operate, scope: authz.Cluster, audit: true})

func (s *server) DeleteNamespace(ctx context.Context, req *connect.Request[apiv1.DeleteNamespaceRequest]) (*connect.Response[apiv1.DeleteNamespaceResponse], error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.DeleteNamespace,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.DeleteNamespaceRequest) (*apiv1.DeleteNamespaceResponse, error) {
			if err := checkName("namespace", q.GetName()); err != nil {
				return nil, err
			}
			if err := s.namespacesKnown(); err != nil {
				return nil, err
			}
			index, err := eng.DeleteNamespace(ctx, q.GetName())
			return &apiv1.DeleteNamespaceResponse{Index: index}, err
		})
}

func namespaceTo(n *fsm.NamespaceView) *apiv1.Namespace {
	out := &apiv1.Namespace{
		Name: n.Name, UnfinishedJobs: n.Used.Jobs, EndedJobs: n.Ended, Bytes: n.Used.Bytes, WaitingTasks: n.Waiting, RunningTasks: n.Running,
		Workers: n.Workers, Schedules: n.Schedules, Webhooks: n.Webhooks, Batches: n.Batches, Deleting: n.Deleting, DeletedJobs: n.Removed,
	}
	if q := n.Quota; n.Bounded {
		out.Quota = &apiv1.Quota{Jobs: &q.Jobs, Bytes: &q.Bytes, Slots: &q.Slots}
		if q.Rate > 0 {
			out.Quota.Rate = &apiv1.SubmitRate{N: q.Rate, PeriodMs: q.PeriodMS}
		}
	}
	return out
}
