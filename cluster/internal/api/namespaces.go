package api

import (
	"context"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/cluster/internal/api/authz"
	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

var _ = declare("SetNamespace", policy{roles: authz.Operate, scope: authz.Cluster, audit: true})

func (s *server) SetNamespace(
	ctx context.Context, req *apiv1.SetNamespaceRequest,
) (*apiv1.SetNamespaceResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.SetNamespace,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.SetNamespaceRequest) (*apiv1.SetNamespaceResponse, error) {
			if err := convert.CheckName("namespace", q.GetName()); err != nil {
				return nil, err
			}
			c := &fsmpb.SetNamespace{Name: q.GetName()}
			if p := q.GetQuota(); p != nil {
				c.Jobs, c.Bytes, c.Slots = p.Jobs, p.Bytes, p.Slots
				if p.Rate != nil {
					c.Rate = &fsmpb.Rate{N: p.Rate.N, PeriodMs: p.Rate.PeriodMs}
				}
			}
			want, err := s.admit(condition{q.GetCreateOnly(), q.GetExpectedRevision()}, "a namespace with quotas", c)
			if err != nil {
				return nil, err
			}
			c.CreateOnly = want.createOnly
			c.ExpectedRevision = want.revision
			index, err := eng.SetNamespace(ctx, c)
			return &apiv1.SetNamespaceResponse{Index: index}, err
		})
}

var _ = declare("GetNamespace", policy{roles: authz.Read, scope: authz.Namespace, target: namespaceTarget})

func (s *server) GetNamespace(
	ctx context.Context, req *apiv1.GetNamespaceRequest,
) (*apiv1.GetNamespaceResponse, error) {
	return serveRead(ctx, s, req, isStale(req.GetConsistency()), apiv1connect.FanfoldClient.GetNamespace,
		func(v *fsm.View, q *apiv1.GetNamespaceRequest) (*apiv1.GetNamespaceResponse, error) {
			name, err := convert.ParseNamespace(q.GetName())
			if err != nil {
				return nil, err
			}
			n, err := v.Namespace(name)
			if err != nil {
				return nil, err
			}
			if n.Empty() {
				return nil, convert.Refuse(fsm.CodeNotFound,
					"no jobs or settings in namespace "+name+": list namespaces with `fanfold namespace list`")
			}
			res := &apiv1.GetNamespaceResponse{Namespace: convert.Namespace(&n), Index: v.Index()}
			if q.GetStorage() {
				res.Namespace.Storage, err = v.Storage(ctx, name)
			}
			return res, err
		})
}

func namespaceTarget(_ *server, _ *authz.Actor, msg proto.Message) *authz.Target {
	return &authz.Target{Namespace: convert.NamespaceOrDefault(msg.(*apiv1.GetNamespaceRequest).GetName())}
}

var _ = declare("ListNamespaces", policy{roles: authz.Read, scope: authz.Unscoped})

// ListNamespaces omits the namespaces outside the caller's scope.
func (s *server) ListNamespaces(
	ctx context.Context, req *apiv1.ListNamespacesRequest,
) (*apiv1.ListNamespacesResponse, error) {
	res, err := serveRead(ctx, s, req, isStale(req.GetConsistency()), apiv1connect.FanfoldClient.ListNamespaces,
		func(v *fsm.View, _ *apiv1.ListNamespacesRequest) (*apiv1.ListNamespacesResponse, error) {
			all, err := v.Namespaces()
			if err != nil {
				return nil, err
			}
			res := &apiv1.ListNamespacesResponse{Index: v.Index()}
			for i := range all {
				res.Namespaces = append(res.Namespaces, convert.Namespace(&all[i]))
			}
			return res, nil
		})
	if a := authz.FromContext(ctx); err == nil {
		res.Namespaces = slices.DeleteFunc(res.Namespaces,
			func(n *apiv1.Namespace) bool { return !a.Scope.HasNamespace(n.GetName()) })
	}
	return res, err
}

var _ = declare("DeleteNamespace", policy{roles: authz.Operate, scope: authz.Cluster, audit: true})

func (s *server) DeleteNamespace(
	ctx context.Context, req *apiv1.DeleteNamespaceRequest,
) (*apiv1.DeleteNamespaceResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.DeleteNamespace,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.DeleteNamespaceRequest) (*apiv1.DeleteNamespaceResponse, error) {
			if err := convert.CheckName("namespace", q.GetName()); err != nil {
				return nil, err
			}
			index, err := eng.DeleteNamespace(ctx, q.GetName())
			return &apiv1.DeleteNamespaceResponse{Index: index}, err
		})
}

var _ = declare("PurgeReplies", policy{roles: authz.Operate, scope: authz.Cluster, audit: true})

func (s *server) PurgeReplies(
	ctx context.Context, req *apiv1.PurgeRepliesRequest,
) (*apiv1.PurgeRepliesResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.PurgeReplies,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.PurgeRepliesRequest) (*apiv1.PurgeRepliesResponse, error) {
			name, err := convert.ParseNamespace(q.GetNamespace())
			if err != nil {
				return nil, err
			}
			if n := len(q.GetPageToken()); q.GetMinAgeMs() < 0 || (n != 0 && n != len(fsm.JobID{})) {
				return nil, convert.Refuse(fsm.CodeInvalid, "the minimum age must not be negative, and the page token must come from the previous response")
			}
			c := &fsmpb.PurgeReplies{Namespace: name, MinAgeMs: q.GetMinAgeMs(), After: q.GetPageToken()}
			a, _, err := eng.JobCommand(engine.For(ctx, name), &fsmpb.Command{Kind: &fsmpb.Command_PurgeReplies{PurgeReplies: c}})
			if err != nil {
				return nil, err
			}
			res := &apiv1.PurgeRepliesResponse{Replies: uint64(a.Count), Bytes: a.Made}
			if !fsm.JobID(a.Request).IsZero() {
				res.NextPageToken = a.Request[:]
			}
			return res, nil
		})
}
