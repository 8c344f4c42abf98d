package sdk

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/versioncheck"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

type roundTrips func(*http.Request) *http.Response

func (f roundTrips) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Body != nil {
		_, _ = io.Copy(io.Discard, r.Body)
	}
	return f(r), nil
}

// Calls and leader searches wait out a proxy's Retry-After, and the client does not report the
// cluster as unreachable.
func TestClient_AProxyThatAsksForAPauseGetsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		early := 0
		over := func() bool { return time.Since(began) >= 10*time.Second }
		client, err := NewClient(ClientConfig{HTTPClient: &http.Client{Transport: roundTrips(func(r *http.Request) *http.Response {
			res := &http.Response{
				StatusCode: 200, Header: http.Header{"Content-Type": r.Header["Content-Type"]},
				Body: io.NopCloser(strings.NewReader("")), Request: r,
			}
			if !over() {
				early++
				res.StatusCode, res.Header = 429, http.Header{"Retry-After": {"10"}}
			}
			return res
		})}})
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		if err := client.Retry(t.Context(), "01JAAAAAAAAAAAAAAAAAAAAAAA"); err != nil || !over() {
			t.Errorf("after %v: %v", time.Since(began), err)
		}
		if early != 1 {
			t.Errorf("%d requests in the pause, want the first alone", early)
		}
	})
}

func TestClient_APauseBeyondTheDeadlineIsSaid(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, err := NewClient(ClientConfig{HTTPClient: &http.Client{Transport: roundTrips(func(r *http.Request) *http.Response {
			return &http.Response{StatusCode: 429, Header: http.Header{"Retry-After": {"3600"}}, Body: io.NopCloser(strings.NewReader("")), Request: r}
		})}})
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		if err := client.Retry(t.Context(), "01JAAAAAAAAAAAAAAAAAAAAAAA"); !errors.Is(err, ErrOverloaded) {
			t.Errorf("%v", err)
		}
	})
}

// olderNode accepts any job, and implements no other call.
type olderNode struct {
	apiv1connect.UnimplementedFanfoldHandler
	version atomic.Uint32
}

func (n *olderNode) ClusterStatus(context.Context, *apiv1.ClusterStatusRequest) (*apiv1.ClusterStatusResponse, error) {
	return &apiv1.ClusterStatusResponse{NodeId: "n1", NewestVersion: n.version.Load()}, nil
}

func (n *olderNode) SubmitStream(_ context.Context, s *connect.BidiStream[apiv1.SubmitJobsRequest, apiv1.SubmitJobsResponse]) error {
	for {
		q, err := s.Receive()
		if err != nil {
			return nil
		}
		result := &apiv1.SubmitResult{Id: q.Jobs[0].Id}
		if err := s.Send(&apiv1.SubmitJobsResponse{Results: []*apiv1.SubmitResult{result}}); err != nil {
			return err
		}
	}
}

var olderTask = NewTask("older.task", func(_ context.Context, n int) (int, error) { return n, nil })

func TestClient_DoesNotCallANodeBeforeTheMinimumVersion(t *testing.T) {
	node := new(olderNode)
	node.version.Store(versioncheck.MinVersion - 1)
	_, handler := apiv1connect.NewFanfoldHandler(node)
	server := httptest.NewUnstartedServer(wire.Duplex(handler))
	server.Config.Protocols = new(http.Protocols)
	server.Config.Protocols.SetHTTP1(true)
	server.Config.Protocols.SetUnencryptedHTTP2(true)
	server.Start()
	defer server.Close()
	c, err := NewClient(ClientConfig{Addresses: []string{server.URL}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	submit := func() error {
		_, err := olderTask.Submit(t.Context(), c, 1)
		return err
	}
	list := func() error {
		return c.Call(t.Context(), func(ctx context.Context, api apiv1connect.FanfoldClient) error {
			_, err := api.ListJobs(ctx, new(apiv1.ListJobsRequest))
			return err
		})
	}
	for what, err := range map[string]error{"a submission": submit(), "a list": list()} {
		if !errors.Is(err, ErrConflict) || !strings.Contains(err.Error(), "n1 runs a release before 0.9") {
			t.Errorf("%s: got %v, want a conflict that names the node", what, err)
		}
	}
	node.version.Store(versioncheck.MinVersion)
	if err := submit(); err != nil {
		t.Errorf("after its upgrade: %v", err)
	}
	if err := list(); err == nil || !strings.Contains(err.Error(), "does not support this call") {
		t.Errorf("a call that the node lacks: %v", err)
	}
}
