package apiclient

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

func TestClient_ATokenTravelsInClearTextOnlyOnRequest(t *testing.T) {
	var requests atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		requests.Add(1)
		w.WriteHeader(http.StatusForbidden)
	}))
	defer server.Close()
	ctx := WithDialer(t.Context(), func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, server.Listener.Addr().String())
	})
	c := NewSecure([]string{"a:7400"}, nil, "token")
	_, err := Call(ctx, c, apiv1connect.FanfoldClient.ListTokens, &apiv1.ListTokensRequest{})
	if code, _ := exit.Of(err); code != exit.Usage || !strings.Contains(err.Error(), "write http://a:7400") {
		t.Errorf("got %v, want a usage error that advises http://", err)
	}
	for _, member := range []string{"a:7400", "b:7400"} { // as the nodes advertise themselves
		if _, err := c.Get(ctx, member, "/backup"); !errors.Is(err, wire.ErrNoTLS) {
			t.Errorf("%s: got %v, want %v", member, err, wire.ErrNoTLS)
		}
	}
	if got := requests.Load(); got != 0 {
		t.Errorf("got %d requests in clear text, want 0", got)
	}
	_, err = NewSecure([]string{"http://a:7400"}, nil, "token").Get(ctx, "b:7400", "/backup")
	if got := requests.Load(); got != 1 {
		t.Errorf("with http://, got %d requests to a member, want 1: %v", got, err)
	}
}
