package testcluster

import (
	"context"
	"errors"
	"log/slog"
	"net"

	"github.com/fanfold/fanfold/jepsen-lite/internal/canaryclient"
	"github.com/fanfold/fanfold/jepsen-lite/internal/history"
	"github.com/fanfold/fanfold/sdk"
)

// Observe sets s.Observer, which records its calls in calls. The caller runs it, and calls the
// returned function before it stops the nodes.
func (s *Site) Observe(calls *history.Recorder) (closeAll func() error, err error) {
	var own *proxy
	var routes []canaryclient.Route
	switch {
	case s.proxy != nil: // the site has no other entrance
		routes = []canaryclient.Route{s.proxyRoute(s.proxy)}
	case s.cfg.OlderCommand != nil: // see newProxy
		routes = []canaryclient.Route{s.directRoute()}
	default:
		if own, err = s.newProxy(); err != nil {
			return nil, err
		}
		routes = []canaryclient.Route{s.directRoute(), s.proxyRoute(own)}
		for _, n := range s.Nodes {
			routes = append(routes, s.relayRoute(n))
		}
	}
	s.Observer, err = canaryclient.New(canaryclient.Config{
		Routes:  routes,
		Control: s.quietClient(s.Addresses(), nil),
		History: calls,
	})
	if err != nil {
		return nil, errors.Join(err, own.close())
	}
	return func() error { return errors.Join(s.Observer.Close(), own.close()) }, nil
}

type dialer = func(ctx context.Context, network, address string) (net.Conn, error)

// quietClient configures a client with the admin's credentials that logs nothing.
func (s *Site) quietClient(addresses []string, dial dialer) sdk.ClientConfig {
	return s.secrets.client(sdk.ClientConfig{Addresses: addresses, Dialer: dial, Logger: slog.New(slog.DiscardHandler)})
}

func (s *Site) directRoute() canaryclient.Route {
	return canaryclient.Route{Name: "directly", Client: s.quietClient(s.Addresses(), s.doors.DialContext)}
}

// relayRoute reaches only one node, which relays the client's streams unless it leads.
func (s *Site) relayRoute(n *Node) canaryclient.Route {
	return canaryclient.Route{Name: "only to node " + n.ID, Client: s.quietClient([]string{n.API}, s.dialOnly(n.API))}
}

func (s *Site) proxyRoute(p *proxy) canaryclient.Route {
	client := s.quietClient([]string{p.Address}, s.dialOnly(p.Address))
	client.Certificates = "" // the proxy terminates TLS
	return canaryclient.Route{Name: "through a proxy", Client: client}
}

// dialOnly returns a dialer for one address. A client would otherwise move to the leader as soon as
// it learns the leader's address.
func (s *Site) dialOnly(allowed string) dialer {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		if address != allowed {
			return nil, &net.OpError{Op: "dial", Net: network, Err: errors.New("no route to " + address)}
		}
		return s.doors.DialContext(ctx, network, address)
	}
}
