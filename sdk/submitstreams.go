package sdk

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"time"

	"connectrpc.com/connect"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/internal/conn"
)

// submitStreams is a pool of streams for submissions, each of which carries one request and
// response at a time. Compared with unary calls, a stream saves the HTTP headers, and both sides
// read the connection in the goroutine that is waiting for it
// (docs/decisions/0039-streams-and-prefetch.md).
type submitStreams struct {
	life context.Context // of the client

	mu   sync.Mutex // guards idle
	idle map[apiv1connect.FanfoldClient][]*submitStream
}

type submitStream struct {
	*connect.BidiStreamForClient[apiv1.SubmitJobsRequest, apiv1.SubmitJobsResponse]
	hangUp context.CancelFunc
	retire *time.Timer // closes the stream after conn.IdleTimeout in the pool
}

// submit sends one request and waits for its response.
func (p *submitStreams) submit(ctx context.Context, api apiv1connect.FanfoldClient, req *apiv1.SubmitJobsRequest) (*apiv1.SubmitJobsResponse, error) {
	s := p.take(api)
	used := s != nil
	if !used {
		s = p.open(api)
	}
	res, err := s.roundTrip(ctx, req)
	if used && err != nil && !connect.IsWireError(err) && ctx.Err() == nil {
		// The node may have closed the idle stream, for example in a restart, which is no reason to
		// look for another leader. If the new stream fails too, the first error is returned,
		// because the node may have accepted the first request. Only a clean EOF shows that it did
		// not.
		s = p.open(api)
		again, second := s.roundTrip(ctx, req)
		if second == nil || errors.Is(err, io.EOF) {
			res, err = again, second
		}
	}
	if err == nil {
		p.put(api, s)
	}
	return res, err
}

func (p *submitStreams) open(api apiv1connect.FanfoldClient) *submitStream {
	ctx, hangUp := context.WithCancel(p.life)
	return &submitStream{BidiStreamForClient: api.SubmitStream(ctx), hangUp: hangUp}
}

// take removes an idle stream to the node from the pool, or returns nil.
func (p *submitStreams) take(api apiv1connect.FanfoldClient) *submitStream {
	p.mu.Lock()
	defer p.mu.Unlock()
	all := p.idle[api]
	if len(all) == 0 {
		return nil
	}
	s := all[len(all)-1]
	p.idle[api] = all[:len(all)-1]
	s.retire.Stop()
	return s
}

func (p *submitStreams) put(api apiv1connect.FanfoldClient, s *submitStream) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.idle[api] = append(p.idle[api], s)
	if s.retire == nil {
		s.retire = time.AfterFunc(conn.IdleTimeout, func() { p.drop(api, s) })
	} else {
		s.retire.Reset(conn.IdleTimeout)
	}
}

// drop closes a stream if it is idle.
func (p *submitStreams) drop(api apiv1connect.FanfoldClient, s *submitStream) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if i := slices.Index(p.idle[api], s); i >= 0 {
		p.idle[api] = slices.Delete(p.idle[api], i, i+1)
		s.hangUp()
	}
}

// roundTrip sends a request and receives its response. It closes the stream on error.
func (s *submitStream) roundTrip(ctx context.Context, req *apiv1.SubmitJobsRequest) (res *apiv1.SubmitJobsResponse, err error) {
	stop := context.AfterFunc(ctx, s.hangUp)
	if err = s.Send(req); err == nil || errors.Is(err, io.EOF) { // after EOF, Receive returns the reason
		res, err = s.Receive()
	}
	if !stop() && !connect.IsWireError(err) {
		err = context.Cause(ctx)
	}
	if err != nil {
		s.hangUp()
		return nil, err
	}
	return res, nil
}
