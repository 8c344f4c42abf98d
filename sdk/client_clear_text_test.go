package sdk_test

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/fanfold/fanfold/sdk"
)

func TestClient_ATokenTravelsInClearTextOnlyOnRequest(t *testing.T) {
	for _, test := range []struct {
		name    string
		address string
		cfg     sdk.ClientConfig
		tls     bool   // of the server
		advice  string // "" if the token is to arrive
	}{
		{name: "token", address: "a:7400", cfg: sdk.ClientConfig{Token: "t"}, advice: "write http://a:7400"},
		{name: "worker", address: "a:7400", cfg: sdk.ClientConfig{WorkerToken: "t"}, advice: "write http://a:7400"},
		{name: "CA", address: "example.com:7400", cfg: sdk.ClientConfig{Token: "t"}, tls: true, advice: "FANFOLD_TLS"},
		{name: "http", address: "http://a:7400", cfg: sdk.ClientConfig{Token: "t"}},
		{name: "loopback", address: "localhost:7400", cfg: sdk.ClientConfig{Token: "t"}},
	} {
		t.Run(test.name, func(t *testing.T) {
			var arrived atomic.Bool
			server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				arrived.Store(r.Header.Get("Authorization") == "Bearer t")
				w.WriteHeader(http.StatusForbidden)
			}))
			if test.tls {
				server.StartTLS()
			} else {
				server.Start()
			}
			defer server.Close()
			test.cfg.Addresses = []string{test.address}
			test.cfg.Dialer = func(ctx context.Context, network, _ string) (net.Conn, error) {
				return new(net.Dialer).DialContext(ctx, network, server.Listener.Addr().String())
			}
			client, err := sdk.NewClient(test.cfg)
			if err != nil {
				t.Fatal(err)
			}
			defer client.Close()
			_, errList := client.Tokens(t.Context())
			_, errSubmit := tInc.Submit(t.Context(), client, 1)
			for _, err := range []error{errList, errSubmit} {
				if err == nil || !strings.Contains(err.Error(), test.advice) {
					t.Errorf("got %v, want an error with %q", err, test.advice)
				}
			}
			if got, want := arrived.Load(), test.advice == ""; got != want {
				t.Errorf("the token has arrived: got %t, want %t", got, want)
			}
		})
	}
}
