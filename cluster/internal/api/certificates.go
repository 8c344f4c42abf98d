package api

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/cluster/internal/api/authz"
	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/cluster/internal/httpapi"
	"github.com/fanfold/fanfold/dag/subcode"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire"
	"github.com/fanfold/fanfold/sdk/api/wire/certs"
)

// Caller describes the client certificate of a connection.
type Caller struct {
	certs.Identity        // zero if the client presented no valid certificate
	Wrong          string // why the certificate was rejected
}

type callerKey struct{}

// Connected returns the context for the requests of a TLS connection whose client is c.
func Connected(ctx context.Context, c Caller) context.Context {
	return context.WithValue(ctx, callerKey{}, c)
}

// callerOf returns the certificate identity of a request, which is zero without TLS.
func callerOf(r *http.Request) Caller {
	c, _ := r.Context().Value(callerKey{}).(Caller)
	return c
}

// Guard rejects requests without a valid client certificate. Health probes are exempt, as are
// incoming webhooks, which are signed, and approval links, whose URL is the credential.
func Guard(next http.Handler) http.Handler {
	errors := connect.NewErrorWriter()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		caller := callerOf(r)
		if caller.Role != "" || needsNoCertificate(r) {
			next.ServeHTTP(w, r)
			return
		}
		why := "client certificate required: set --tls or FANFOLD_TLS to a certificate directory, which `fanfold tls " +
			"add` creates"
		if caller.Wrong != "" {
			why = "client certificate rejected: " + caller.Wrong
		}
		rejectRequest(errors, w, r, authz.CodeUnauthenticated, why)
	})
}

func needsNoCertificate(r *http.Request) bool {
	return r.URL.Path == "/livez" || r.URL.Path == "/readyz" || isHealthCheck(r.URL.Path) ||
		strings.HasPrefix(r.URL.Path, wire.AnswerPath) || (r.Method == http.MethodPost && strings.HasPrefix(r.URL.Path, "/hooks/"))
}

// needsToken reports whether a request needs a token even in a cluster that has none. The listener
// decides, and not the caller's address, because a proxy on this machine looks like a local caller.
// Only an application that embeds the node connects in memory.
func (s *server) needsToken(r *http.Request) bool {
	if !s.cfg.PortNeedsToken {
		return false
	}
	if who, secured := r.Context().Value(callerKey{}).(Caller); secured {
		return who.Role == ""
	}
	_, onPort := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
	return onPort
}

// PlainRefused returns a handler that rejects plaintext requests to a TLS port.
func PlainRefused() http.Handler {
	errors := connect.NewErrorWriter()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		rejectRequest(errors, w, r, authz.CodeUnauthenticated,
			"this port requires TLS: use https://, and set --tls or FANFOLD_TLS to a certificate directory; "+
				"an operator's command can take the cluster's --secret-file instead")
	})
}

// rejectRequest writes an error in the protocol of the request, before the request reaches a
// handler.
func rejectRequest(errors *connect.ErrorWriter, w http.ResponseWriter, r *http.Request, code, why string) {
	rejectWith(errors, w, r, &apiv1.ErrorInfo{Code: code, Message: why})
}

// rejectWith is rejectRequest for an error that may have a retry delay.
func rejectWith(errors *connect.ErrorWriter, w http.ResponseWriter, r *http.Request, info *apiv1.ErrorInfo) {
	// The request body of a stream stays open until it gets a response, and net/http would wait for
	// its end.
	control := http.NewResponseController(w)
	_, _ = control.EnableFullDuplex(), control.SetReadDeadline(time.Now().Add(time.Second))
	if r.ProtoMajor == 1 { // closing an HTTP/2 connection would fail its other calls
		w.Header().Set("Connection", "close")
	}
	if isCall(r.URL.Path) && errors.IsSupported(r) {
		_ = errors.Write(w, r, wireError(info))
		return
	}
	status := http.StatusUnauthorized
	switch info.Code {
	case authz.CodeForbidden:
		status = http.StatusForbidden
	case string(fsm.CodeOverloaded):
		status = http.StatusTooManyRequests
	case convert.CodeNoLeader:
		status = http.StatusServiceUnavailable
	case string(fsm.CodeTooLarge):
		status = http.StatusRequestEntityTooLarge
	}
	if strings.HasPrefix(r.URL.Path, httpapi.Path) {
		httpapi.WriteError(w, info)
		return
	}
	http.Error(w, info.Message, status)
}

// rejectRemovedNodes rejects the certificate of a node that was removed from the cluster. Such a
// node may only read the member IDs and who leads, from which it learns that it has to exit.
//
// Until it exits, the node still forwards the calls of applications, whose credentials are valid.
// They get NO_LEADER, on which every SDK tries another node.
func (s *server) rejectRemovedNodes(next http.Handler) http.Handler {
	errors := connect.NewErrorWriter()
	membership := connect.NewUnaryHandlerSimple(apiv1connect.FanfoldClusterStatusProcedure, s.memberIDs, connect.WithReadMaxBytes(1<<10))
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch who := callerOf(r); {
		case who.Role != certs.Node || !s.isRemoved(who.Name) || needsNoCertificate(r):
			next.ServeHTTP(w, r)
		case r.Header.Get(authz.ForwardedHeader) != "":
			rejectWith(errors, w, r, &apiv1.ErrorInfo{
				Code: convert.CodeNoLeader, RetryAfterMs: noLeaderRetryMS,
				Message: "node " + who.Name + ", which forwarded this call, is no longer a member: use another node",
			})
		case r.URL.Path == apiv1connect.FanfoldClusterStatusProcedure:
			membership.ServeHTTP(w, r)
		default:
			rejectWith(errors, w, r, removedNode(who.Name))
		}
	})
}

// isRemoved reports whether a node was removed from the cluster. It also checks the member list,
// because a removal is recorded before it is attempted.
func (s *server) isRemoved(id string) bool {
	return s.host.Machine().NodeRemoved(id) &&
		!slices.ContainsFunc(s.host.Status().Nodes, func(n NodeStatus) bool { return n.ID == id })
}

func (s *server) memberIDs(ctx context.Context, req *apiv1.ClusterStatusRequest) (*apiv1.ClusterStatusResponse, error) {
	if !req.GetBrief() {
		who, _ := ctx.Value(callerKey{}).(Caller)
		return nil, wireError(removedNode(who.Name))
	}
	status := s.host.Status()
	res := &apiv1.ClusterStatusResponse{
		ClusterId: status.ClusterID, NodeId: status.NodeID, MembersIndex: status.MembersIndex,
		LeaderId: status.LeaderID, LeaderAddress: status.LeaderAddress, Term: status.Term,
	}
	for _, n := range status.Nodes {
		res.Nodes = append(res.Nodes, &apiv1.Node{Id: n.ID})
	}
	return res, nil
}

func removedNode(id string) *apiv1.ErrorInfo {
	text := fmt.Sprintf("client certificate rejected: node %s was removed from the cluster; an admin can "+
		"readmit it with `fanfold cluster add %[1]s=RAFT/API`", id)
	return &apiv1.ErrorInfo{Code: authz.CodeUnauthenticated, Subcode: subcode.NodeRemoved, Message: text}
}

// isNodeCall reports whether a request comes from a node. Over TLS only the certificate counts,
// because a removed node still has the nodes' shared secret on its disk.
func isNodeCall(r *http.Request, hasNodeSecret bool) bool {
	if who, secured := r.Context().Value(callerKey{}).(Caller); secured {
		return who.Role == certs.Node
	}
	return hasNodeSecret
}
