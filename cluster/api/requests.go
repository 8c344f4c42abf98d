package api

import (
	"context"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/cluster/api/internal/authz"
	"github.com/fanfold/fanfold/cluster/api/internal/convert"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

var _ = declare("AwaitReply", policy{roles: authz.Submit, scope: authz.Namespace})

func (s *server) AwaitReply(
	ctx context.Context, req *connect.Request[apiv1.AwaitReplyRequest],
) (*connect.Response[apiv1.AwaitReplyResponse], error) {
	return nil, s.fail(convert.Refuse(fsm.CodeNotFound, "there is no such request"))
}
