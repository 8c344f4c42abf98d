package api

import (
	"context"
	"net"
	"net/http"
	"testing"

	"github.com/fanfold/fanfold/sdk/api/wire"
)

func TestProxied_TellsAnAdvertisedProxyFromTheNodesOwnName(t *testing.T) {
	for name, c := range map[string]struct {
		advertised, dialed, host, proto string
		port                            int
		want                            bool
	}{
		"a pod":             {advertised: "n1.ff:7400", dialed: "n1.ff:7400", host: "n1.ff:7400", port: 7400},
		"a pod, by Host":    {advertised: "n1.ff:7400", host: "n1.ff:7400", port: 7400},
		"a default port":    {advertised: "N1.ff:443", dialed: "N1.ff:443", host: "n1.ff", port: 443},
		"around the proxy":  {advertised: "lb:7480", host: "10.0.0.1:7400", port: 7400},
		"a TCP proxy":       {advertised: "lb:17400", host: "lb:17400", port: 7400, want: true},
		"stock nginx":       {advertised: "lb:7400", dialed: "lb:7400", host: "10.0.0.1:7400", port: 7400, want: true},
		"nginx, with $host": {advertised: "lb:7400", dialed: "lb:7400", host: "lb", port: 7400, want: true},
		"HTTP/1.0":          {advertised: "lb:7400", host: "lb:7400", proto: "HTTP/1.0", port: 7400, want: true},
		"a Service":         {advertised: "n1.ff:7400", host: "ff:7400", port: 7400, want: true},
	} {
		r := &http.Request{Proto: c.proto, Host: c.host, Header: http.Header{wire.AddressHeader: {c.dialed}}}
		ctx := context.WithValue(t.Context(), connectionKey{}, &connection{r: r})
		ctx = context.WithValue(ctx, http.LocalAddrContextKey, &net.TCPAddr{IP: net.IPv4(10, 0, 0, 1), Port: c.port})
		s := &server{cfg: Config{Address: c.advertised}}
		if got := s.proxied(ctx); got != c.want {
			t.Errorf("%s: proxied is %v", name, got)
		}
	}
}
