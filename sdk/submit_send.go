package sdk

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"connectrpc.com/connect"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/internal/conn"
)

// send submits a batch in one request and delivers the results, retrying temporary failures until
// ctx is done. It calls onRetry after each try that leaves jobs without a result.
func (s *submitter) send(ctx context.Context, batch []*submission, o *callState, onRetry func()) {
	left := batch
	opts := callOptions{timeout: conn.TryTimeout, mutates: true, state: o}
	err := s.client.retry(ctx, opts, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		left = o.remaining(left)
		if len(left) == 0 {
			return nil
		}
		res, err := s.call(ctx, api, left, o)
		if err != nil {
			onRetry()
			return err
		}
		if len(res.Results) != len(left) {
			return &APIError{Code: "INTERNAL", Message: fmt.Sprintf("submitted %d jobs but received %d results", len(left), len(res.Results))}
		}
		if o.isUnknown() {
			s.client.warnOfLateJobs(left, res.Results)
		}
		if left, err = deliver(left, res.Results); err != nil {
			onRetry()
		}
		return err
	})
	for _, p := range left {
		p.finish(nil, err)
	}
}

// call sends one request, normally on a pooled stream. It uses a unary call if the node may reject
// the request for its size before reading it, if the client has interceptors or a custom HTTP
// client, or behind a proxy, where it also splits the request to fit the proxy's limit.
func (s *submitter) call(
	ctx context.Context, api apiv1connect.FanfoldClient, batch []*submission, o *callState,
) (*apiv1.SubmitJobsResponse, error) {
	req := &apiv1.SubmitJobsRequest{Jobs: make([]*apiv1.Job, len(batch))}
	for i, p := range batch {
		req.Jobs[i] = p.job
	}
	large := batch[0].size > maxBytes
	proxied := s.client.router.Proxied(s.client.baseOf(api))
	if !large && !proxied && s.client.ownsHTTP && len(s.client.cfg.Interceptors) == 0 {
		return s.streams.submit(ctx, api, req, o)
	}
	if n := middle(batch); proxied && n > 0 && req.SizeVT() > conn.MaxRequest {
		first, err := s.call(ctx, api, batch[:n], o)
		if err != nil {
			return nil, err
		}
		rest, err := s.call(ctx, api, batch[n:], o)
		if err != nil { // hide its code, which may claim that nothing was stored
			return nil, fmt.Errorf("only some of the jobs were submitted: %s", plainText(err))
		}
		return &apiv1.SubmitJobsResponse{Results: append(first.Results, rest.Results...)}, nil
	}
	res, err := api.SubmitJobs(ctx, req)
	if err != nil {
		return nil, err
	}
	return res, nil
}

// deliver completes the submissions that have a final result. It returns the others, with the error
// that decides how to retry them.
func deliver(batch []*submission, results []*apiv1.SubmitResult) (left []*submission, err error) {
	var renewed *submitCall // avoids reading the clock for every job of a bulk submission
	for i, p := range batch {
		info := results[i].Error
		if info == nil {
			if p.call.renews && p.call != renewed {
				renewed = p.call
				renewed.progressed.Store(int64(time.Since(renewed.began)))
			}
			p.finish(results[i], nil)
			continue
		}
		switch info.Code {
		case "OVERLOADED", "NO_LEADER", "NOT_LEADER", "OUTCOME_UNKNOWN":
			left = append(left, p)
			if !errors.Is(err, ErrOutcomeUnknown) { // another job's rejection must not hide that
				err = apiError(info)
			}
		default:
			p.finish(nil, apiError(info))
		}
	}
	return left, err
}

// submitStreams is a pool of streams for submissions, each of which carries one request and
// response at a time. Compared with unary calls, a stream saves the HTTP headers, and both sides
// read the connection in the goroutine that is waiting for it
// (docs/decisions/streams-and-prefetch.md).
type submitStreams struct {
	life context.Context // of the client

	mu   sync.Mutex // guards idle
	idle map[apiv1connect.FanfoldClient][]*submitStream
}

type submitStream struct {
	*connect.BidiStreamForClientSimple[apiv1.SubmitJobsRequest, apiv1.SubmitJobsResponse]
	hangUp context.CancelFunc
	retire *time.Timer // closes the stream after conn.IdleTimeout in the pool
}

// submit sends one request and waits for its response.
func (p *submitStreams) submit(
	ctx context.Context, api apiv1connect.FanfoldClient, req *apiv1.SubmitJobsRequest, o *callState,
) (*apiv1.SubmitJobsResponse, error) {
	s := p.take(api)
	used := s != nil
	if !used {
		var err error
		if s, err = p.open(api); err != nil {
			return nil, err
		}
	}
	res, err := s.roundTrip(ctx, req)
	if used && err != nil && !connect.IsWireError(err) && ctx.Err() == nil {
		// The node may have closed the idle stream, for example in a restart, which is no reason to
		// look for another leader. If the new stream fails too, the first error is returned,
		// because the node may have accepted the first request. Only a clean EOF shows that it did
		// not.
		if !errors.Is(err, io.EOF) {
			o.markUnknown()
		}
		var again *apiv1.SubmitJobsResponse
		var second error
		if s, second = p.open(api); second == nil {
			again, second = s.roundTrip(ctx, req)
		}
		if second == nil || errors.Is(err, io.EOF) {
			res, err = again, second
		}
	}
	if err == nil {
		p.put(api, s)
	}
	return res, err
}

func (p *submitStreams) open(api apiv1connect.FanfoldClient) (*submitStream, error) {
	ctx, hangUp := context.WithCancel(p.life)
	stream, err := api.SubmitStream(ctx)
	if err != nil {
		hangUp()
		return nil, err
	}
	return &submitStream{BidiStreamForClientSimple: stream, hangUp: hangUp}, nil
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
