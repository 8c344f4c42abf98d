package api

import (
	"context"
	"errors"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/cluster/internal/api/authz"
	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/versioncheck"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

// method is a method expression of FanfoldClient for a unary call.
type method[Q, R any] func(apiv1connect.FanfoldClient, context.Context, *Q) (*R, error)

// onLeader authorizes a unary call and runs it on the leader. If this node leads, it calls the
// handler (here). Otherwise it forwards the call with the client method (there).
func onLeader[Q, R any](ctx context.Context, s *server, req *Q, there method[Q, R],
	here func(context.Context, *engine.Engine, *Q) (*R, error)) (*R, error) {
	// Check leadership first: authorize leaves some checks to the leader, and the node could be
	// elected in between.
	eng, leading := s.host.Leading()
	msg := any(req).(proto.Message)
	if err := s.authorize(ctx, msg); err != nil {
		return nil, s.fail(err)
	}
	if err := s.checkFields(ctx, msg, leading); err != nil {
		return nil, err
	}
	if leading {
		if err := checkSuspension(eng, msg); err != nil {
			return nil, s.fail(err)
		}
	}
	end, err := s.beginPoll(ctx, req)
	if err != nil {
		return nil, s.fail(err)
	}
	defer end()
	if !leading {
		return forward(ctx, s, req, there)
	}
	began := time.Now()
	res, err := here(s.withAuditEvent(ctx, msg), eng, req)
	if errors.Is(err, engine.ErrNotLeader) { // deposed before anything was proposed
		return forward(ctx, s, req, there)
	}
	if timed, ok := s.host.(requestObserver); ok {
		timed.ObserveRequest(strings.TrimSuffix(string(proto.MessageName(msg).Name()), "Request"), time.Since(began))
	}
	if err != nil {
		return nil, retryableIfRead(msg, s.fail(err))
	}
	return res, nil
}

// retryableIfRead applies retryableRead if msg is the request of a call that the role read may
// make, because none of those changes anything.
func retryableIfRead(msg proto.Message, err error) error {
	if policyByRequest[proto.MessageName(msg)].roles.Has(fsm.RoleRead) {
		return retryableRead(err)
	}
	return err
}

// retryableRead converts the error of a read. A read has no effect whose outcome could be unknown,
// and callers would take that code for a reason not to repeat it.
func retryableRead(err error) error {
	if connect.CodeOf(err) != wireCodes[convert.CodeOutcomeUnknown] {
		return err
	}
	return wireError(&apiv1.ErrorInfo{Code: convert.CodeNoLeader, RetryAfterMs: noLeaderRetryMS,
		Message: "the leader changed or became unreachable during the read; try again"})
}

// serveRead answers a unary read from a view of the state. The read is linearizable on the leader,
// unless stale is set or the leader might ignore one of its fields; then it uses this node's state,
// however old.
func serveRead[Q any, R any](ctx context.Context, s *server, req *Q, stale bool, there method[Q, R],
	read func(*fsm.View, *Q) (*R, error)) (*R, error) {
	msg := any(req).(proto.Message)
	if stale || s.earlyField(msg, versioncheck.ServeLocally) != nil {
		if err := s.authorize(ctx, msg); err != nil {
			return nil, s.fail(err)
		}
		_, leading := s.host.Leading()
		if err := s.checkFields(ctx, msg, leading); err != nil {
			return nil, err
		}
		res, err := withView(ctx, s, req, read)
		if err != nil {
			return nil, s.fail(err)
		}
		return res, nil
	}
	res, err := onLeader(ctx, s, req, there, func(ctx context.Context, eng *engine.Engine, q *Q) (*R, error) {
		if _, err := eng.ReadIndex(ctx); err != nil {
			return nil, err
		}
		return withView(ctx, s, q, read)
	})
	return res, retryableRead(err) // some reads, such as that of the tokens, need a higher role
}

// withView calls read with a view whose scans stop when ctx is done.
func withView[Q, R any](
	ctx context.Context, s *server, q *Q, read func(*fsm.View, *Q) (*R, error),
) (res *R, err error) {
	err = s.host.Machine().Read(ctx, func(v *fsm.View) (err error) {
		res, err = read(v, q)
		return err
	})
	return res, err
}

// leaderEngine returns the engine for a stream, which only the leader serves.
func (s *server) leaderEngine() (*engine.Engine, error) {
	if eng, ok := s.host.Leading(); ok {
		return eng, nil
	}
	return nil, engine.ErrNotLeader
}

func isStale(c apiv1.Consistency) bool {
	return c == apiv1.Consistency_CONSISTENCY_STALE
}

// peers holds a client for each other node's API address. They share one connection pool.
type peers struct {
	http *http.Client

	mu      sync.Mutex // guards clients
	clients map[string]apiv1connect.FanfoldClient
}

// peersMax limits the cached clients. The cache is cleared when it is full, which drops removed
// nodes.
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
		c = apiv1connect.NewFanfoldClient(p.http, "http://"+address, connect.WithReadMaxBytes(readMax),
			connect.WithCodec(wire.Codec{}))
		p.clients[address] = c
	}
	return c
}

// forward sends a unary call to the leader, unless it has already been forwarded.
func forward[Q, R any](ctx context.Context, s *server, req *Q, there method[Q, R]) (*R, error) {
	leader, known := s.host.LeaderAPI()
	if !known || isForwarded(ctx) {
		return nil, wireError(s.notLeader())
	}
	call, cancel := s.untilDeposed(ctx, leader)
	defer cancel()
	call, out := connect.NewClientContext(call)
	if err := s.markForwarded(ctx, out.RequestHeader()); err != nil {
		return nil, s.fail(err)
	}
	for _, name := range []string{wire.NamespaceHeader, VerifyLeaderHeader} {
		if value := requestHeader(ctx).Get(name); value != "" {
			out.RequestHeader().Set(name, value)
		}
	}
	res, err := there(s.peers.client(leader), call, req)
	if err != nil {
		return nil, retryableIfRead(any(req).(proto.Message), s.forwardFailed(ctx, leader, err))
	}
	return res, nil
}

// markForwarded prepares the headers of a request that is forwarded or relayed for the caller in
// ctx, or says why it must not be sent.
func (s *server) markForwarded(ctx context.Context, h http.Header) error {
	a, denied := s.auth.Caller(ctx)
	if denied != nil {
		return denied
	}
	if a.StatusOnly() {
		return authz.ErrMissedTokens
	}
	s.auth.MarkForwarded(a, h)
	return nil
}

// forwardFailed converts the error of a forwarded call. The leader's own errors pass unchanged. A
// failed dial means that the leader never saw the call; after a broken connection, the outcome is
// unknown.
func (s *server) forwardFailed(ctx context.Context, leader string, err error) error {
	if wire, ok := errors.AsType[*connect.Error](err); ok && connect.IsWireError(wire) {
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
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "dial" {
		return wireError(&apiv1.ErrorInfo{Code: convert.CodeNoLeader, RetryAfterMs: noLeaderRetryMS,
			Message: "the leader at " + leader + " is unreachable; try again"})
	}
	return wireError(&apiv1.ErrorInfo{Code: convert.CodeOutcomeUnknown,
		Message: "the connection to the leader at " + leader + " was lost, and the call may have taken effect: " +
			safeRetry})
}
