package main

import (
	"bytes"
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// queueServer counts the calls of ListQueues, and calls end on the fourth.
type queueServer struct {
	apiv1connect.UnimplementedFanfoldHandler
	calls atomic.Int32
	end   func()
}

func (l *queueServer) ListQueues(context.Context, *apiv1.ListQueuesRequest) (*apiv1.ListQueuesResponse, error) {
	if l.calls.Add(1) == 4 {
		l.end()
	}
	return &apiv1.ListQueuesResponse{}, nil
}

func TestWatch_KeepsOneConnection(t *testing.T) {
	ctx, end := context.WithCancel(t.Context())
	defer end()
	path, handler := apiv1connect.NewFanfoldHandler(&queueServer{end: end})
	mux := http.NewServeMux()
	mux.Handle(path, handler)
	var connections atomic.Int32
	node := httptest.NewUnstartedServer(mux)
	node.Config.Protocols = new(http.Protocols)
	node.Config.Protocols.SetHTTP1(true)
	node.Config.ConnState = func(_ net.Conn, state http.ConnState) {
		if state == http.StateNew {
			connections.Add(1)
		}
	}
	node.Start()
	defer node.Close()
	run(ctx, []string{"queue", "list", "--watch=200ms", "--address", strings.TrimPrefix(node.URL, "http://")},
		nil, io.Discard, io.Discard)
	if n := connections.Load(); n != 1 {
		t.Errorf("%d connections for 4 calls", n)
	}
}

// `chaos list` prints a constant list, and needs no cluster.
func TestWatching_LeavesAListThatNeverChanges(t *testing.T) {
	var out, errOut bytes.Buffer
	if code := run(t.Context(), []string{"chaos", "list"}, nil, &out, &errOut); code != 0 || !strings.Contains(out.String(), "kill-leader") {
		t.Errorf("%d: %s%s", code, &out, &errOut)
	}
}
