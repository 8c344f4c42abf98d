package api

import (
	"context"
	"fmt"
	"net/http"
	"slices"

	"connectrpc.com/connect"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire/certs"
)

// rejectRemovedNodes rejects the certificate of a node that was removed from the cluster. Such a
// node may only read the member IDs, from which it learns that it has to exit.
func (s *server) rejectRemovedNodes(next http.Handler) http.Handler {
	errors := connect.NewErrorWriter()
	membership := connect.NewUnaryHandler(apiv1connect.FanfoldClusterStatusProcedure, s.memberIDs, connect.WithReadMaxBytes(1<<10))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch who := whoCalls(r); {
		case who.Role != certs.Node || !s.isRemoved(who.Name) || openToAll(r):
			next.ServeHTTP(w, r)
		case r.URL.Path == apiv1connect.FanfoldClusterStatusProcedure:
			membership.ServeHTTP(w, r)
		default:
			refuseCall(errors, w, r, codeUnauthenticated, removedMessage(who.Name))
		}
	})
}

// isRemoved also checks the members, because a removal is recorded before it is attempted.
func (s *server) isRemoved(id string) bool {
	return s.h.Machine().NodeRemoved(id) && !slices.ContainsFunc(s.h.Status().Nodes, func(n NodeStatus) bool { return n.ID == id })
}

func (s *server) memberIDs(ctx context.Context, req *connect.Request[apiv1.ClusterStatusRequest]) (*connect.Response[apiv1.ClusterStatusResponse], error) {
	if !req.Msg.GetBrief() {
		who, _ := ctx.Value(callerKey{}).(Caller)
		return nil, wireError(&apiv1.ErrorInfo{Code: codeUnauthenticated, Message: removedMessage(who.Name)})
	}
	status := s.h.Status()
	res := &apiv1.ClusterStatusResponse{ClusterId: status.ClusterID, NodeId: status.NodeID, MembersIndex: status.MembersIndex}
	for _, n := range status.Nodes {
		res.Nodes = append(res.Nodes, &apiv1.Node{Id: n.ID})
	}
	return connect.NewResponse(res), nil
}

func removedMessage(id string) string {
	return fmt.Sprintf("client certificate rejected: node %s was removed from the cluster; an admin can "+
		"readmit it with `fanfold cluster add %[1]s=RAFT/API`", id)
}

// isNodeCall reports whether a request comes from a node. Over TLS only the certificate counts,
// because a removed node still has the nodes' shared secret on its disk.
func isNodeCall(r *http.Request, hasNodeSecret bool) bool {
	if who, secured := r.Context().Value(callerKey{}).(Caller); secured {
		return who.Role == certs.Node
	}
	return hasNodeSecret
}
