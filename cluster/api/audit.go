package api

import (
	"cmp"
	"context"
	"fmt"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/cluster/api/internal/authz"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

var _ = declare("ListAudit", policy{roles: authz.Operate, scope: authz.Namespace, target: auditTarget})

func (s *server) ListAudit(ctx context.Context, req *connect.Request[apiv1.ListAuditRequest]) (*connect.Response[apiv1.ListAuditResponse], error) {
	return reading(ctx, s, req, stale(req.Msg.GetConsistency()), apiv1connect.FanfoldClient.ListAudit, listAudit)
}

// auditTarget keeps an empty namespace, which here means all namespaces and not the default one.
func auditTarget(_ *server, _ *actor, msg proto.Message) *place {
	return &place{namespace: msg.(*apiv1.ListAuditRequest).GetNamespace()}
}

func listAudit(v *fsm.View, q *apiv1.ListAuditRequest) (*apiv1.ListAuditResponse, error) {
	if q.GetNamespace() != "" {
		if err := checkName("namespace", q.GetNamespace()); err != nil {
			return nil, err
		}
	}
	_, size, after, err := pageOf(q, deedToken)
	err = cmp.Or(err, instant("since_ms", q.GetSinceMs()), instant("until_ms", q.GetUntilMs()))
	if err != nil {
		return nil, err
	}
	f := fsm.DeedFilter{Namespace: q.GetNamespace(), Who: q.GetWho(), Call: q.GetCall(), Text: q.GetText(), SinceMS: q.GetSinceMs(), UntilMS: q.GetUntilMs()}
	all, next, err := v.Deeds(f, after, size)
	if err != nil {
		return nil, err
	}
	res := &apiv1.ListAuditResponse{Index: v.Index()}
	for _, d := range all {
		res.Deeds = append(res.Deeds, &apiv1.Deed{AtMs: d.AtMS, Who: d.Who, Certificate: d.Certificate, From: d.From, Call: d.Call, Namespace: d.Namespace, What: d.What})
	}
	if next != (fsm.DeedPlace{}) {
		res.NextPageToken = fmt.Sprintf("%d.%d", next.Index, next.Pos)
	}
	return res, nil
}

func deedToken(token string) (after fsm.DeedPlace, err error) {
	_, err = fmt.Sscanf(token, "%d.%d", &after.Index, &after.Pos)
	return after, err
}
