package api

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"sync"
	"time"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

// forwardedHeader marks a call that a follower has passed on. It is passed on once: two nodes that
// each take the other for the leader must not play ball with a call.
const forwardedHeader = "X-Fanfold-Forwarded"

// onBehalfHeader says whose a call is that another node passes on. The leader decides by it as that node did, and notes it.
const onBehalfHeader = "X-Fanfold-On-Behalf"

func (who identity) String() string {
	text, _ := json.Marshal(who) // of strings: it cannot fail
	return string(text)
}

// onBehalf reads the header; not ok: its token is not there any more.
func onBehalf(said string, set *fsm.Tokens) (a *actor, ok bool) {
	var who identity
	if json.Unmarshal([]byte(said), &who) != nil {
		return nil, false
	}
	if who.Person != "" {
		return who.person(), true
	}
	if who.Token == "" {
		return &actor{by: who}, true
	}
	if set == nil { // the last one was revoked: nobody is asked any more
		return &actor{by: who}, true
	}
	token, ok := set.Named(who.Token)
	return who.with(token), ok
}

// peers are clients of the other nodes' APIs, one for each address, over one pool of connections.
type peers struct {
	http *http.Client

	mu      sync.Mutex // guards clients
	clients map[string]apiv1connect.FanfoldClient
}

// peersMax bounds the table: addresses of nodes that are gone are forgotten with all others.
const peersMax = 64

func newPeers(client *http.Client) *peers {
	if client == nil {
		client = &http.Client{Transport: &http.Transport{
			Protocols:   unencryptedHTTP2(),
			DialContext: (&net.Dialer{Timeout: 2 * time.Second}).DialContext,
			HTTP2:       &http.HTTP2Config{SendPingTimeout: 5 * time.Second, PingTimeout: 5 * time.Second},
		}}
	}
	return &peers{http: client, clients: map[string]apiv1connect.FanfoldClient{}}
}

func unencryptedHTTP2() *http.Protocols {
	p := new(http.Protocols)
	p.SetUnencryptedHTTP2(true)
	return p
}

func (p *peers) client(address string) apiv1connect.FanfoldClient {
	p.mu.Lock()
	defer p.mu.Unlock()
	c, ok := p.clients[address]
	if !ok {
		if len(p.clients) >= peersMax {
			clear(p.clients)
		}
		c = apiv1connect.NewFanfoldClient(p.http, "http://"+address, connect.WithReadMaxBytes(readMax), connect.WithCodec(wire.Codec{}))
		p.clients[address] = c
	}
	return c
}

// forward passes a unary call on to the leader, unless it has been passed on before.
func forward[Q, R any](ctx context.Context, s *server, req *connect.Request[Q], there method[Q, R]) (*connect.Response[R], error) {
	leader, known := s.h.LeaderAPI()
	if !known || req.Header().Get(forwardedHeader) != "" {
		return nil, wireError(s.notLeader())
	}
	out := connect.NewRequest(req.Msg)
	s.markForwarded(ctx, out.Header())
	if namespace := req.Header().Get(wire.NamespaceHeader); namespace != "" {
		out.Header().Set(wire.NamespaceHeader, namespace)
	}
	call, cancel := s.untilDeposed(ctx, leader)
	defer cancel()
	res, err := there(s.peers.client(leader), call, out)
	if err != nil {
		return nil, s.forwardFailed(ctx, leader, err)
	}
	return connect.NewResponse(res.Msg), nil
}

// markForwarded says in a request to another node that it is passed on, and for whom.
func (s *server) markForwarded(ctx context.Context, h http.Header) {
	h.Set(forwardedHeader, "1")
	if a := actorOf(ctx); a != nil {
		h.Set(onBehalfHeader, a.by.String())
		if a.by.secret != "" {
			h.Set("Authorization", "Bearer "+a.by.secret)
		}
	}
}

// forwardFailed passes the leader's own error on as it is. A connection that could not be made means
// that the leader never saw the call; one that broke, that nobody knows.
func (s *server) forwardFailed(ctx context.Context, leader string, err error) error {
	var wire *connect.Error
	if errors.As(err, &wire) && connect.IsWireError(wire) {
		out := connect.NewError(wire.Code(), errors.New(wire.Message()))
		for _, d := range wire.Details() {
			out.AddDetail(d)
		}
		return out
	}
	if ctx.Err() != nil {
		return s.fail(ctx.Err())
	}
	if connect.CodeOf(err) == connect.CodeUnimplemented {
		return wireError(&apiv1.ErrorInfo{Code: string(fsm.CodeConflict),
			Message: "the leader at " + leader + " runs an older version that does not support this call: upgrade it first"})
	}
	var op *net.OpError
	if errors.As(err, &op) && op.Op == "dial" {
		return wireError(&apiv1.ErrorInfo{Code: codeNoLeader, RetryAfterMs: noLeaderRetryMS,
			Message: "the leader at " + leader + " is unreachable; try again"})
	}
	return wireError(&apiv1.ErrorInfo{Code: codeOutcomeUnknown,
		Message: "the connection to the leader at " + leader + " was lost, and the call may have taken effect: it is safe to retry"})
}
