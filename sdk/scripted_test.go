package sdk_test

import (
	"bytes"
	"context"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire"
	"github.com/fanfold/fanfold/sdk/sdktest/pipenet"
)

// A real node cannot be made to lose a response on demand, so the handling of lost responses,
// redirects and silence is tested against a scripted node. Package sdktest has the tests with real
// nodes.

// scripted is one node. A test fills in the calls that it expects; others are unimplemented.
type scripted struct {
	apiv1connect.UnimplementedFanfoldHandler
	leader     string
	address    string // set by serve
	submit     func(ctx context.Context, jobs []*apiv1.Job) ([]*apiv1.SubmitResult, error)
	submitted  func() // a stream of submissions has ended; may be nil
	await      func(ctx context.Context, s *awaitStream) error
	keepsAlive bool // it promises keep-alive messages on the streams of await
	work       func(ctx context.Context, s *workStream) error
	call       func(method string, msg any) (any, error)
	transfer   func() error             // fails an upload or a download; may be nil
	value      func(*valueStream) error // serves a download in place of the ten digits; may be nil
	// isRelease09 makes the node lack Upload.
	isRelease09 bool

	mu    sync.Mutex
	blobs map[string][]byte
}

type (
	awaitStream  = connect.BidiStream[apiv1.AwaitJobsRequest, apiv1.AwaitJobsResponse]
	submitStream = connect.BidiStream[apiv1.SubmitJobsRequest, apiv1.SubmitJobsResponse]
	workStream   = connect.BidiStream[apiv1.WorkRequest, apiv1.WorkResponse]
)

func (s *scripted) ClusterStatus(context.Context, *apiv1.ClusterStatusRequest) (*apiv1.ClusterStatusResponse, error) {
	return &apiv1.ClusterStatusResponse{NodeId: s.address, LeaderId: s.leader, LeaderAddress: s.leader}, nil
}

func (s *scripted) SubmitJobs(ctx context.Context, r *apiv1.SubmitJobsRequest) (*apiv1.SubmitJobsResponse, error) {
	results, err := s.submit(ctx, r.Jobs)
	if err != nil {
		return nil, err
	}
	return &apiv1.SubmitJobsResponse{Results: results}, nil
}

func (s *scripted) SubmitStream(ctx context.Context, stream *submitStream) error {
	if s.submitted != nil {
		defer s.submitted()
	}
	if err := stream.Send(nil); err != nil { // as a node does
		return err
	}
	for {
		msg, err := stream.Receive()
		if err != nil {
			return err
		}
		results, err := s.submit(ctx, msg.Jobs)
		if err != nil {
			return err
		}
		if err := stream.Send(&apiv1.SubmitJobsResponse{Results: results}); err != nil {
			return err
		}
	}
}

func (s *scripted) AwaitJobs(ctx context.Context, stream *awaitStream) error {
	if s.keepsAlive {
		stream.ResponseHeader().Set(wire.KeepAliveHeader, "1")
	}
	if err := stream.Send(nil); err != nil { // as a node does
		return err
	}
	return s.await(ctx, stream)
}

func (s *scripted) Work(ctx context.Context, stream *workStream) error { return s.work(ctx, stream) }

func (s *scripted) RetryJob(_ context.Context, r *apiv1.RetryJobRequest) (*apiv1.RetryJobResponse, error) {
	return answer[apiv1.RetryJobResponse](s.call("RetryJob", r))
}

func (s *scripted) CancelJob(_ context.Context, r *apiv1.CancelJobRequest) (*apiv1.CancelJobResponse, error) {
	return answer[apiv1.CancelJobResponse](s.call("CancelJob", r))
}

func (s *scripted) ListJobs(_ context.Context, r *apiv1.ListJobsRequest) (*apiv1.ListJobsResponse, error) {
	return answer[apiv1.ListJobsResponse](s.call("ListJobs", r))
}

func answer[T any](msg any, err error) (*T, error) {
	if err != nil {
		return nil, err
	}
	return msg.(*T), nil
}

func (s *scripted) PutChunk(_ context.Context, r *apiv1.PutChunkRequest) (*apiv1.PutChunkResponse, error) {
	if err := s.transferError(); err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.blobs == nil {
		s.blobs = map[string][]byte{}
	}
	s.blobs[string(r.Blob)] = append(s.blobs[string(r.Blob)], r.Data...)
	return &apiv1.PutChunkResponse{}, nil
}

func (s *scripted) Upload(ctx context.Context, r *apiv1.UploadRequest) (*apiv1.UploadResponse, error) {
	if s.isRelease09 {
		return s.UnimplementedFanfoldHandler.Upload(ctx, r)
	}
	if _, err := s.PutChunk(ctx, &apiv1.PutChunkRequest{Blob: r.Id, Data: r.Data}); err != nil {
		return nil, err
	}
	res := &apiv1.UploadResponse{Offset: r.Offset + uint64(len(r.Data))}
	if res.Offset == r.Size {
		res.Blob = &apiv1.Blob{Id: r.Id, Size: r.Size}
	}
	return res, nil
}

func (s *scripted) transferError() error {
	if s.transfer == nil {
		return nil
	}
	return s.transfer()
}

// ReadValue streams "0123456789" byte by byte, and breaks off once, after four.
func (s *scripted) ReadValue(_ context.Context, r *apiv1.ReadValueRequest, stream *connect.ServerStream[apiv1.ReadValueResponse]) error {
	if err := s.transferError(); err != nil {
		return err
	}
	if s.value != nil {
		return s.value(stream)
	}
	for i := range 10 {
		if _, err := s.call("ReadValue", i); err != nil {
			return err
		}
		if err := stream.Send(&apiv1.ReadValueResponse{Data: []byte{byte('0' + i)}}); err != nil {
			return err
		}
	}
	return nil
}

// refusal returns an error in the server's format.
func refusal(code connect.Code, info *apiv1.ErrorInfo) error {
	err := connect.NewError(code, nil)
	if d, e := connect.NewErrorDetail(info); e == nil {
		err.AddDetail(d)
	}
	return err
}

func notLeader(leader string) error {
	return refusal(connect.CodeFailedPrecondition, &apiv1.ErrorInfo{Code: "NOT_LEADER", Leader: leader})
}

// serve starts a node at an address of the network, until the test ends or stop is called.
func serve(t *testing.T, n *pipenet.Network, address string, s *scripted) (stop func()) {
	t.Helper()
	return serveSeen(t, n, address, s, func(*http.Request) {})
}

// serveSeen is serve, and calls seen before it handles each request.
func serveSeen(t *testing.T, n *pipenet.Network, address string, s *scripted, seen func(*http.Request)) (stop func()) {
	t.Helper()
	l, err := n.Listen(address)
	if err != nil {
		t.Fatal(err)
	}
	s.address = address
	mux := http.NewServeMux()
	path, handler := apiv1connect.NewFanfoldHandler(s)
	mux.Handle(path, wire.Duplex(handler))
	server := &http.Server{Protocols: new(http.Protocols), Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		seen(r)
		mux.ServeHTTP(w, r)
	})}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	// over HTTP/1.1, a stream's handler is not told that the server has stopped
	ctx, cancel := context.WithCancel(context.Background())
	server.BaseContext = func(net.Listener) context.Context { return ctx }
	go server.Serve(l)
	host, _, _ := net.SplitHostPort(address)
	stop = sync.OnceFunc(func() {
		n.Kill(host)
		server.Close()
		cancel()
	})
	t.Cleanup(func() {
		stop()
		// net/http sleeps for 500 ms before it closes a connection with an unread request body, and a
		// bubble must not end before its goroutines.
		time.Sleep(time.Second)
	})
	return stop
}

func dial(t *testing.T, n *pipenet.Network, addresses ...string) *sdk.Client {
	t.Helper()
	c, err := sdk.NewClient(sdk.ClientConfig{Addresses: addresses, Dialer: n.Dialer("client"), Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	return c
}

// logs collects what a logger writes, without the times.
type logs struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *logs) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *logs) logger() *slog.Logger {
	return slog.New(slog.NewTextHandler(l, &slog.HandlerOptions{Level: slog.LevelDebug}))
}

func (l *logs) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.String()
}

func (l *logs) has(text string) bool { return strings.Contains(l.String(), text) }

func within(t *testing.T, d time.Duration) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}
