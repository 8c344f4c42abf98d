package sdk_test

import (
	"bytes"
	"context"
	"net"
	"net/http"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/sdktest/pipenet"
)

// counted counts the writes of a connection.
type counted struct {
	net.Conn
	writes atomic.Int64
	http1  atomic.Bool
	status atomic.Bool
}

func (c *counted) Write(p []byte) (int, error) {
	if c.writes.Add(1) == 1 {
		c.http1.Store(bytes.HasPrefix(p, []byte("POST ")))
		c.status.Store(bytes.Contains(p, []byte("/ClusterStatus HTTP/1.1")))
	}
	return c.Conn.Write(p)
}

// Submissions use a few persistent connections of their own. Other calls share one HTTP/2
// connection.
func TestTransport_ASubmissionIsOnePacket(t *testing.T) {
	n := pipenet.New()
	var mu sync.Mutex
	protocols := map[string]map[string]int{"SubmitStream": {}, "SubmitJobs": {}, "RetryJob": {}} // method -> protocol -> calls
	serveSeen(t, n, "a:1", &scripted{
		submit: func(_ context.Context, jobs []*apiv1.Job) ([]*apiv1.SubmitResult, error) { return accept(jobs), nil },
		call:   func(string, any) (any, error) { return &apiv1.RetryJobResponse{}, nil },
	}, func(r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		if p := protocols[path.Base(r.URL.Path)]; p != nil {
			p[r.Proto]++
		}
	})

	var conns []*counted
	// used omits connections that were dialed but never used: a submission takes a new connection
	// or a freed one, whichever comes first.
	used := func() (http1, http2 []*counted) {
		mu.Lock()
		defer mu.Unlock()
		for _, c := range conns {
			switch {
			case c.status.Load(): // the first contact, which any proxy must understand
			case c.http1.Load():
				http1 = append(http1, c)
			case c.writes.Load() > 0:
				http2 = append(http2, c)
			}
		}
		return http1, http2
	}
	dialer := n.Dialer("client")
	c, err := sdk.NewClient(sdk.ClientConfig{Addresses: []string{"a:1"}, Dialer: func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dialer(ctx, network, address)
		if err != nil {
			return nil, err
		}
		mu.Lock()
		defer mu.Unlock()
		own := &counted{Conn: conn}
		conns = append(conns, own)
		return own, nil
	}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()

	for range 20 {
		if _, err := tInc.Submit(t.Context(), c, 1); err != nil {
			t.Fatal(err)
		}
	}
	if own, _ := used(); len(own) != 1 || own[0].writes.Load() != 1+20 {
		t.Errorf("20 submissions, one after another: connections %v, want one with 20 writes and that of its header", own)
	}
	if _, err := sdk.SubmitBatch(t.Context(), c, sdk.Declare[string, int]("length"), slices.Repeat([]string{strings.Repeat("a", 200)}, 2*500)); err != nil {
		t.Fatal(err)
	}
	submissions := int64(0)
	own, _ := used()
	for _, c := range own {
		submissions += c.writes.Load() - 1
	}
	if submissions != 20+2 {
		t.Errorf("a bulk of two messages: %d writes, want 2", submissions-20)
	}
	var all sync.WaitGroup
	for range 64 {
		all.Go(func() {
			for range 20 {
				if _, err := tInc.Submit(t.Context(), c, 1); err != nil {
					t.Error(err)
				}
			}
		})
	}
	all.Wait()
	if err := tInc.Attach(c, sdk.NewJobID()).Retry(t.Context()); err != nil {
		t.Fatal(err)
	}
	if own, shared := used(); len(own) > 4 || len(shared) != 1 {
		t.Errorf("64 callers: %d connections for submissions and %d for all else, want at most 4 and 1", len(own), len(shared))
	}
	if _, _, err := c.SubmitRaw(t.Context(), sdk.RawJob{Graph: make([]byte, 2<<20), Input: []byte("1")}); err != nil { // a call of its own
		t.Fatal(err)
	}
	mu.Lock()
	defer mu.Unlock()
	for method, want := range map[string]string{"SubmitStream": "HTTP/1.1", "SubmitJobs": "HTTP/1.1", "RetryJob": "HTTP/2.0"} {
		if p := protocols[method]; len(p) != 1 || p[want] == 0 {
			t.Errorf("%s: %v, want %s alone", method, p, want)
		}
	}
}

// A submission's connection is not pinged, so the timeout of the try must end it.
func TestTransport_ASilentNodeIsLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := pipenet.New()
		for _, name := range []string{"a", "b"} {
			serve(t, n, name+":1", &scripted{leader: name + ":1", submit: func(ctx context.Context, jobs []*apiv1.Job) ([]*apiv1.SubmitResult, error) {
				return accept(jobs), nil
			}})
		}
		c := dial(t, n, "a:1", "b:1")
		if _, err := tInc.Submit(t.Context(), c, 1); err != nil {
			t.Fatal(err)
		}
		n.Cut("client", "a")
		start := time.Now()
		if _, err := tInc.Submit(t.Context(), c, 2); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(start); took > 8*time.Second {
			t.Errorf("the silent node was left after %v, want 5 s, and 3 s at most to see that it answers nothing else", took)
		}
	})
}

// A stream may legitimately be idle for hours, so only a ping can detect a dead node.
func TestTransport_AStreamOfASilentNodeIsLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := pipenet.New()
		var streams atomic.Int64
		serve(t, n, "a:1", &scripted{await: func(ctx context.Context, s *awaitStream) error {
			streams.Add(1)
			return neverTell(ctx, s)
		}})
		answered := make(chan error, 1)
		c := dial(t, n, "a:1", "b:1")
		go func() {
			_, err := tInc.Attach(c, sdk.NewJobID()).Await(t.Context())
			answered <- err
		}()
		time.Sleep(time.Hour)
		if got := streams.Load(); got != 1 {
			t.Errorf("%d streams in a quiet hour, want 1", got)
		}
		serve(t, n, "b:1", &scripted{await: func(_ context.Context, s *awaitStream) error {
			m, err := s.Receive()
			if err != nil {
				return err
			}
			return s.Send(&apiv1.AwaitJobsResponse{Results: []*apiv1.JobResult{{Id: m.Ids[0], State: "SUCCESS", Result: []byte("7")}}})
		}})
		n.Cut("client", "a")
		start := time.Now()
		if err := <-answered; err != nil {
			t.Error(err)
		}
		if took := time.Since(start); took > 10*time.Second {
			t.Errorf("the silent node was left after %v, want 5 s, and some tries to find another", took)
		}
	})
}

// The node has restarted meanwhile. The client neither searches for another leader nor backs off.
func TestTransport_AnIdleStreamOfSubmissionsMayBreak(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := pipenet.New()
		asked := 0
		start := func() (stop func()) {
			return serveSeen(t, n, "a:1", &scripted{leader: "a:1", submit: func(_ context.Context, jobs []*apiv1.Job) ([]*apiv1.SubmitResult, error) {
				return accept(jobs), nil
			}}, func(r *http.Request) {
				if path.Base(r.URL.Path) == "ClusterStatus" {
					asked++
				}
			})
		}
		stop := start()
		c := dial(t, n, "a:1")
		begin := time.Now()
		for range 2 {
			if _, err := tInc.Submit(t.Context(), c, 1); err != nil {
				t.Fatal(err)
			}
			stop()
			stop = start()
		}
		if took := time.Since(begin); took != 0 || asked != 1 {
			t.Errorf("took %v, and %d times the node was asked who leads; want 0 and once", took, asked)
		}
	})
}

// TestTransport_AnIdleStreamOfSubmissionsEnds: a program that submits once a day does not keep a connection for it.
func TestTransport_AnIdleStreamOfSubmissionsEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := pipenet.New()
		var ended atomic.Int64
		serve(t, n, "a:1", &scripted{submit: func(_ context.Context, jobs []*apiv1.Job) ([]*apiv1.SubmitResult, error) {
			return accept(jobs), nil
		}, submitted: func() { ended.Add(1) }})
		c := dial(t, n, "a:1")
		for _, want := range []int64{0, 1} {
			if _, err := tInc.Submit(t.Context(), c, 1); err != nil {
				t.Fatal(err)
			}
			time.Sleep(89 * time.Second)
			synctest.Wait()
			if got := ended.Load(); got != want {
				t.Fatalf("%d streams have ended, want %d", got, want)
			}
			time.Sleep(2 * time.Second * time.Duration(1-want))
		}
	})
}

// The node dies before its first response on the stream.
func TestTransport_ANodeThatDiesWithAFirstMessageIsLeftAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := pipenet.New()
		stop := serve(t, n, "a:1", &scripted{leader: "a:1", submit: func(ctx context.Context, _ []*apiv1.Job) ([]*apiv1.SubmitResult, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}})
		serve(t, n, "b:1", &scripted{leader: "b:1", submit: func(_ context.Context, jobs []*apiv1.Job) ([]*apiv1.SubmitResult, error) {
			return accept(jobs), nil
		}})
		c := dial(t, n, "a:1")
		done := make(chan error, 1)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		go func() {
			_, err := tInc.Submit(ctx, c, 1)
			done <- err
		}()
		time.Sleep(time.Second)
		stop()
		serve(t, n, "a:1", &scripted{leader: "b:1"})
		began := time.Now()
		if err := <-done; err != nil || time.Since(began) > time.Second {
			t.Errorf("%v after %v, want another node within a second", err, time.Since(began))
		}
	})
}

// The proxy accepts the connection and closes it without a response.
func TestTransport_AProxyOfADeadNodeIsLeftAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := pipenet.New()
		l, err := n.Listen("a:1")
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		go func() {
			for {
				conn, err := l.Accept()
				if err != nil {
					return
				}
				go func() {
					_, _ = conn.Read(make([]byte, 1))
					conn.Close()
				}()
			}
		}()
		c := dial(t, n, "a:1")
		began := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		time.AfterFunc(time.Second, func() {
			l.Close()
			serve(t, n, "a:1", &scripted{leader: "a:1", submit: func(_ context.Context, jobs []*apiv1.Job) ([]*apiv1.SubmitResult, error) {
				return accept(jobs), nil
			}})
		})
		if _, err := tInc.Submit(ctx, c, 1); err != nil {
			t.Errorf("%v after %v, want the node as soon as it is back", err, time.Since(began))
		}
	})
}
