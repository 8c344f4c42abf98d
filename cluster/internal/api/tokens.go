package api

import (
	"context"
	"crypto/rand"

	"github.com/fanfold/fanfold/cluster/internal/api/authz"
	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/cluster/secret"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

var _ = declare("CreateToken", policy{roles: authz.Admin, scope: authz.Cluster, audit: true, beforeUpgrade: true})

func (s *server) CreateToken(ctx context.Context, req *apiv1.CreateTokenRequest) (*apiv1.CreateTokenResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.CreateToken,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.CreateTokenRequest) (*apiv1.CreateTokenResponse, error) {
			role, ok := fsm.ParseRole(q.GetRole())
			if !ok {
				return nil, convert.Invalid(
					"a token's role must be read, submit, work, operate, backup, join, metrics or admin, not %.32q",
					q.GetRole())
			}
			if role == fsm.RoleMetrics && s.host.Machine().Version() < fsm.VersionMetricsRole {
				return nil, convert.Refuse(fsm.CodeConflict, "the metrics role requires a finished "+
					"cluster upgrade: upgrade all nodes, then run `fanfold cluster upgrade finish`")
			}
			if err := convert.CheckName("token", q.GetName()); err != nil {
				return nil, err
			}
			for what, names := range map[string][]string{"namespace": q.GetNamespaces(), "queue": q.GetQueues()} {
				for _, name := range names {
					if err := convert.CheckName(what, name); err != nil {
						return nil, err
					}
				}
			}
			c := &fsmpb.SetToken{
				Name: q.GetName(), Sha256: q.GetSha256(), Role: uint32(role), ExpiresMs: q.GetExpiresMs(),
				Namespaces: q.GetNamespaces(), Queues: q.GetQueues(),
			}
			if s.host.Machine().Version() >= fsm.VersionBounds {
				c.Nodes = make([]byte, 32)
				_, _ = rand.Read(c.Nodes) // never fails
			} else if role > fsm.RoleAdmin {
				return nil, convert.Refuse(fsm.CodeConflict, "the backup and join roles require a finished "+
					"cluster upgrade: upgrade all nodes, then run `fanfold cluster upgrade finish`")
			}
			index, err := eng.SetToken(ctx, c)
			return &apiv1.CreateTokenResponse{Index: index}, err
		})
}

var _ = declare("DeleteToken", policy{roles: authz.Admin, scope: authz.Cluster, audit: true, beforeUpgrade: true})

func (s *server) DeleteToken(ctx context.Context, req *apiv1.DeleteTokenRequest) (*apiv1.DeleteTokenResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.DeleteToken,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.DeleteTokenRequest) (*apiv1.DeleteTokenResponse, error) {
			if err := convert.CheckName("token", q.GetName()); err != nil {
				return nil, err
			}
			index, err := s.revokeToken(ctx, eng, q.GetName())
			return &apiv1.DeleteTokenResponse{Index: index}, err
		})
}

// revokeToken revokes a token, unless that would open the cluster. The state machine cannot decide
// this, because it does not know whether the nodes have a secret.
//
// Revocations take turns, or two of them would each leave the other's token. A turn lasts until the
// outcome is known, even if the caller gives up; the next leader applies the log before it serves.
func (s *server) revokeToken(ctx context.Context, eng *engine.Engine, name string) (index uint64, err error) {
	select {
	case s.revoking <- struct{}{}:
		defer func() { <-s.revoking }()
	case <-ctx.Done():
		return 0, ctx.Err()
	}
	if all := s.host.Machine().Tokens().List(); !s.auth.Closed && len(all) == 1 && all[0].Name == name {
		return 0, convert.Refuse(fsm.CodeConflict, "this is the last token, and without it every caller would be "+
			"an admin: create another admin token, then revoke this one")
	}
	return eng.DeleteToken(context.WithoutCancel(ctx), name)
}

var _ = declare("ListTokens", policy{roles: authz.Admin, scope: authz.Cluster, beforeUpgrade: true})

func (s *server) ListTokens(ctx context.Context, req *apiv1.ListTokensRequest) (*apiv1.ListTokensResponse, error) {
	list, err := serveRead(ctx, s, req, false, apiv1connect.FanfoldClient.ListTokens,
		func(v *fsm.View, _ *apiv1.ListTokensRequest) (*apiv1.ListTokensResponse, error) {
			res := &apiv1.ListTokensResponse{Index: v.Index()}
			for _, t := range s.host.Machine().Tokens().List() {
				res.Tokens = append(res.Tokens,
					&apiv1.Token{Name: t.Name, Role: t.Role.String(), CreatedMs: t.CreatedMS, ExpiresMs: t.ExpiresMS,
						Namespaces: t.Namespaces, Queues: t.Queues})
			}
			return res, nil
		})
	if err == nil && s.auth.Closed {
		setResponseHeader(ctx, secret.ClosedHeader, s.cfg.Secrets())
	}
	return list, err
}
