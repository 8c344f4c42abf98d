package sdk_test

import (
	"bytes"
	"context"
	"errors"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"
	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire"
	"github.com/fanfold/fanfold/sdk/sdktest"
	"github.com/fanfold/fanfold/sdk/sdktest/pipenet"
)

// firewall watches a client's connections, and can drop one without a word. Its connections do not
// promise to be stable, as those of sdktest do.
type firewall struct {
	mu    sync.Mutex
	conns []*walled
}

type walled struct {
	net.Conn
	dropped, closed atomic.Bool

	mu   sync.Mutex
	sent []byte
}

func (f *firewall) guard(cfg *sdk.ClientConfig) {
	dial := cfg.Dialer
	cfg.Dialer = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		f.mu.Lock()
		defer f.mu.Unlock()
		own := &walled{Conn: conn}
		f.conns = append(f.conns, own)
		return own, nil
	}
}

// carrying returns the open connections that have sent a text.
func (f *firewall) carrying(text string) (found []*walled) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, c := range f.conns {
		if c.count(text) > 0 && !c.closed.Load() {
			found = append(found, c)
		}
	}
	return found
}

func (c *walled) count(text string) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return bytes.Count(c.sent, []byte(text))
}

func (c *walled) Write(p []byte) (int, error) {
	if c.dropped.Load() {
		return len(p), nil
	}
	c.mu.Lock()
	c.sent = append(c.sent, p...)
	c.mu.Unlock()
	return c.Conn.Write(p)
}

func (c *walled) Read(p []byte) (int, error) {
	for {
		n, err := c.Conn.Read(p)
		if err != nil || !c.dropped.Load() {
			return n, err
		}
	}
}

func (c *walled) Close() error {
	c.closed.Store(true)
	return c.Conn.Close()
}

const http2Preface = "PRI * HTTP/2.0"

// useOwnHTTPClient gives a client an HTTP/2 transport that sends no pings.
func useOwnHTTPClient(cfg *sdk.ClientConfig) {
	transport := &http.Transport{DialContext: cfg.Dialer, Protocols: new(http.Protocols)}
	transport.Protocols.SetUnencryptedHTTP2(true)
	cfg.HTTPClient = &http.Client{Transport: transport}
}

var tMinute = sdk.NewTask("minute", func(_ context.Context, n int) (int, error) {
	time.Sleep(time.Minute)
	return n, nil
})

// submitMinute starts a job that takes a minute, and returns its ID.
func submitMinute(t *testing.T, c *sdktest.Cluster) string {
	t.Helper()
	c.StartWorker(sdk.WorkerConfig{}, tMinute)
	job, err := tMinute.Submit(t.Context(), c.Client(), 7)
	check(t, err)
	return job.ID()
}

func awaitMinute(ctx context.Context, client *sdk.Client, id string) error {
	_, err := tMinute.Attach(client, id).Await(ctx)
	return err
}

func watchToTheEnd(ctx context.Context, client *sdk.Client, id string) error {
	for _, err := range client.Watch(ctx, id) {
		if err != nil {
			return err
		}
	}
	return nil
}

// withoutDiagnosis fails the calls with which a slow Await would find its result by other means.
func withoutDiagnosis(cfg *sdk.ClientConfig) {
	cfg.Interceptors = append(cfg.Interceptors, connect.UnaryInterceptorFunc(func(next connect.UnaryFunc) connect.UnaryFunc {
		return func(ctx context.Context, req connect.AnyRequest) (connect.AnyResponse, error) {
			if req.Spec().Procedure == apiv1connect.FanfoldExplainTaskProcedure {
				return nil, connect.NewError(connect.CodeUnimplemented, nil)
			}
			return next(ctx, req)
		}
	}))
}

func TestWait_SurvivesADroppedConnection(t *testing.T) {
	for _, test := range []struct {
		name    string
		wait    func(context.Context, *sdk.Client, string) error
		carries string
	}{
		{name: "Await", wait: awaitMinute, carries: "/AwaitJobs"},
		{name: "Watch", wait: watchToTheEnd, carries: http2Preface},
	} {
		t.Run(test.name, func(t *testing.T) {
			inCluster(t, func(t *testing.T, c *sdktest.Cluster) {
				id := submitMinute(t, c)
				wall := new(firewall)
				c.ConfigureClients(wall.guard)
				c.ConfigureClients(withoutDiagnosis)
				time.AfterFunc(59*time.Second, func() {
					conns := wall.carrying(test.carries)
					wantEqual(t, len(conns), 1)
					conns[0].dropped.Store(true)
				})
				check(t, test.wait(within(t, 70*time.Second), c.NewClient("app"), id))
			})
		})
	}
}

// The stream is silent, but its connection works: a relay of 0.8 behaves like this.
func TestWait_WithItsOwnHTTPClientLeavesASilentStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := pipenet.New()
		var streams atomic.Int64
		serve(t, n, "a:1", &scripted{keepsAlive: true, await: func(ctx context.Context, s *awaitStream) error {
			if streams.Add(1) > 1 {
				return succeedAll(ctx, s)
			}
			if err := s.Send(new(apiv1.AwaitJobsResponse)); err != nil {
				return err
			}
			return neverTell(ctx, s)
		}})
		cfg := sdk.ClientConfig{Addresses: []string{"a:1"}, Dialer: n.Dialer("client")}
		useOwnHTTPClient(&cfg)
		client, err := sdk.NewClient(cfg)
		check(t, err)
		defer client.Close()
		check(t, awaitMinute(within(t, 5*time.Second), client, sdk.NewJobID()))
	})
}

// succeedAll answers each awaited ID with a success.
func succeedAll(_ context.Context, s *awaitStream) error {
	for {
		m, err := s.Receive()
		if err != nil {
			return err
		}
		res := new(apiv1.AwaitJobsResponse)
		for _, id := range m.Ids {
			res.Results = append(res.Results, &apiv1.JobResult{Id: id, State: "SUCCESS", Result: []byte("7")})
		}
		if err := s.Send(res); err != nil {
			return err
		}
	}
}

// Keep-alives replace the pings of an idle stream, and a stream without waiters closes.
func TestAwait_AnIdleClientCostsLittle(t *testing.T) {
	inCluster(t, func(t *testing.T, c *sdktest.Cluster) {
		id := submitMinute(t, c)
		wall := new(firewall)
		c.ConfigureClients(wall.guard)
		client := c.NewClient("app")
		time.AfterFunc(59*time.Second, func() { wantEqual(t, len(wall.carrying("/livez")), 0) })
		check(t, awaitMinute(t.Context(), client, id))
		wantEqual(t, len(wall.carrying("/AwaitJobs")), 1)
		time.Sleep(35 * time.Second)
		wantEqual(t, len(wall.carrying("/AwaitJobs")), 0)
		check(t, awaitMinute(within(t, time.Second), client, id))
	})
}

// A worker that asked for keep-alives would count as proxied, and a program that reads a raw stream
// does not expect empty messages.
func TestKeepAlives_OnlyWaitingStreamsAskForThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := pipenet.New()
		var mu sync.Mutex
		asked := map[string]bool{}
		node := &scripted{await: succeedAll, work: func(context.Context, *workStream) error { return notLeader("") }}
		serveSeen(t, n, "a:1", node, func(r *http.Request) {
			mu.Lock()
			defer mu.Unlock()
			asked[r.URL.Path] = r.Header.Get(wire.KeepAliveHeader) != ""
		})
		client := dial(t, n, "a:1")
		worker := sdk.NewWorker(client, sdk.WorkerConfig{})
		worker.Register(tInc)
		_ = worker.Run(within(t, time.Second))
		check(t, awaitMinute(t.Context(), client, sdk.NewJobID()))
		raw, err := client.At("a:1")
		check(t, err)
		stream, err := raw.WatchJob(within(t, time.Second), new(apiv1.WatchJobRequest))
		check(t, err)
		stream.Receive()
		check(t, stream.Close())

		mu.Lock()
		defer mu.Unlock()
		want := map[string]bool{
			apiv1connect.FanfoldClusterStatusProcedure: false,
			apiv1connect.FanfoldWorkProcedure:          false,
			apiv1connect.FanfoldWatchJobProcedure:      false,
			apiv1connect.FanfoldAwaitJobsProcedure:     true,
		}
		if diff := cmp.Diff(want, asked); diff != "" {
			t.Errorf("the calls that ask for keep-alives (-want +got):\n%s", diff)
		}
	})
}

// awaitFilter passes each received message of AwaitJobs to a function, which may change it.
type awaitFilter func(*apiv1.AwaitJobsResponse)

func (awaitFilter) WrapUnary(next connect.UnaryFunc) connect.UnaryFunc { return next }

func (awaitFilter) WrapStreamingHandler(next connect.StreamingHandlerFunc) connect.StreamingHandlerFunc {
	return next
}

func (f awaitFilter) WrapStreamingClient(next connect.StreamingClientFunc) connect.StreamingClientFunc {
	return func(ctx context.Context, spec connect.Spec) connect.StreamingClientConn {
		return filteredStream{StreamingClientConn: next(ctx, spec), filter: f}
	}
}

func (f awaitFilter) install(cfg *sdk.ClientConfig) { cfg.Interceptors = append(cfg.Interceptors, f) }

type filteredStream struct {
	connect.StreamingClientConn
	filter awaitFilter
}

func (s filteredStream) Receive(msg any) error {
	err := s.StreamingClientConn.Receive(msg)
	if res, ok := msg.(*apiv1.AwaitJobsResponse); ok && err == nil {
		s.filter(res)
	}
	return err
}

func TestKeepAlives_StopWhenTheNetworkIsStableAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 1)
		var messages atomic.Int64
		c.ConfigureClients(awaitFilter(func(*apiv1.AwaitJobsResponse) { messages.Add(1) }).install)
		job, err := tInc.Submit(t.Context(), c.Client(), 1, sdk.RunIn(time.Hour))
		check(t, err)
		c.StartWorker(sdk.WorkerConfig{}, tInc)
		c.Cut("one", "another")
		time.AfterFunc(10*time.Second, c.Heal)
		_, err = job.Await(t.Context())
		check(t, err)
		if got := messages.Load(); got < 60 || got > 80 {
			t.Errorf("%d messages in an hour, want one for each of the 70 s in which the network could fail", got)
		}
	})
}

func TestAwait_EndsAlthoughItsResultIsLost(t *testing.T) {
	for _, purged := range []bool{false, true} {
		inCluster(t, func(t *testing.T, c *sdktest.Cluster) {
			id := submitMinute(t, c)
			c.ConfigureClients(awaitFilter(func(res *apiv1.AwaitJobsResponse) {
				if len(res.Results) == 0 || res.Results[0].Refused != nil {
					return
				}
				res.Results = nil
				if purged {
					wantEqual(t, c.Client().Purge(t.Context(), id), nil)
				}
			}).install)
			got, err := tMinute.Attach(c.NewClient("app"), id).Await(within(t, 90*time.Second))
			if purged && !errors.Is(err, sdk.ErrNotFound) {
				t.Errorf("for a purged job, got %v, want ErrNotFound", err)
			}
			if !purged && (got != 7 || err != nil) {
				t.Errorf("got %d and %v, want 7", got, err)
			}
		})
	}
}

// A leader gives this error to the applications whose calls a removed node has forwarded.
func removedForwarder() error {
	return refusal(connect.CodeUnavailable, &apiv1.ErrorInfo{
		Code: "NO_LEADER", RetryAfterMs: 100, Message: "node n2, which forwarded this call, is no longer a member",
	})
}

func TestRemovedNode_EndsNoCallNoWaitAndNoWorker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := pipenet.New()
		began := time.Now()
		removed := func() bool { return time.Since(began) < 40*time.Second }
		serve(t, n, "a:1", &scripted{
			await: func(ctx context.Context, s *awaitStream) error {
				if removed() {
					return removedForwarder()
				}
				return succeedAll(ctx, s)
			},
			work: func(context.Context, *workStream) error { return removedForwarder() },
			call: func(string, any) (any, error) {
				if removed() {
					return nil, removedForwarder()
				}
				return &apiv1.CancelJobResponse{State: "CANCELED"}, nil
			},
		})
		client := dial(t, n, "a:1")
		ctx := within(t, time.Minute)
		var all sync.WaitGroup
		all.Go(func() { wantEqual(t, awaitMinute(ctx, client, sdk.NewJobID()), nil) })
		all.Go(func() { wantEqual(t, tInc.Attach(client, sdk.NewJobID()).Cancel(ctx, ""), nil) })
		worker := sdk.NewWorker(client, sdk.WorkerConfig{})
		worker.Register(tInc)
		if err := worker.Run(ctx); ctx.Err() == nil {
			t.Errorf("the worker has exited: %v", err)
		}
		all.Wait()
	})
}

// One compensation job has succeeded, but the client cannot ask whether another follows it.
func TestAwait_DoesNotGuessThatAJobWasCompensated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := pipenet.New()
		saga := sdk.NewJobID()
		undo := &apiv1.UndoStatus{Id: sdk.NewJobID(), State: "UNDOING"}
		serve(t, n, "a:1", &scripted{await: func(ctx context.Context, s *awaitStream) error {
			if _, err := s.Receive(); err != nil {
				return err
			}
			failed := &apiv1.JobResult{Id: saga, State: "FAILURE", Undo: undo}
			if err := s.Send(&apiv1.AwaitJobsResponse{Results: []*apiv1.JobResult{failed}}); err != nil {
				return err
			}
			return succeedAll(ctx, s)
		}})
		err := awaitMinute(t.Context(), dial(t, n, "a:1"), saga)
		failed, ok := errors.AsType[*sdk.JobError](err)
		if !ok {
			t.Fatalf("got %v, want a JobError", err)
		}
		wantEqual(t, failed.Undo, "UNDOING")
		wantEqual(t, strings.Contains(err.Error(), "compensated"), false)
	})
}
