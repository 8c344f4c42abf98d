package api

import (
	"context"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/cluster/api/internal/authz"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

var _ = declare("ListJournal", policy{roles: authz.Read | authz.Work, scope: authz.Namespace})

// ListJournal lists what a durable function has recorded.
func (s *server) ListJournal(
	context.Context, *connect.Request[apiv1.ListJournalRequest],
) (*connect.Response[apiv1.ListJournalResponse], error) {
	return connect.NewResponse(&apiv1.ListJournalResponse{}), nil
}
