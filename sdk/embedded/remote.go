package embedded

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/api/wire"
	"github.com/fanfold/fanfold/sdk/api/wire/certs"
	"github.com/fanfold/fanfold/sdk/internal/conn"
)

const (
	// responseTimeout ends a request that has reached a frozen node behind a load balancer, whose
	// other nodes still answer the probes.
	responseTimeout = time.Minute
	maxIdlePerNode  = 16
)

var (
	// errNoNode means that a request has had no effect.
	errNoNode = errors.New("no node responds")
	// errNeedsCertificate means that the nodes do not show pages without a client certificate.
	errNeedsCertificate = errors.New("the cluster requires a client certificate, and the application does not " +
		"lend its own to visitors: create tokens and run the nodes with --any-client, or open a node's dashboard")
)

// remote carries visitors' requests to the nodes of a cluster. It shares no connection with the
// application's client, and so has neither its token nor its certificate.
//
// It does not look for the leader, because every node serves pages and links.
type remote struct {
	life      context.Context
	logger    *slog.Logger
	nodes     []*endpoint
	transport *http.Transport
	// preferred is the node that was chosen last. Each node has its own history of metrics, so charts
	// would jump if the nodes took turns.
	preferred atomic.Pointer[endpoint]
	inOutage  atomic.Bool // the present outage has been logged
}

// endpoint is a configured address.
type endpoint struct {
	base *url.URL
	// isURL means that it was not given as host:port. It may be a proxy that routes by host name.
	isURL bool
}

func newRemote(life context.Context, cfg sdk.ClientConfig, logger *slog.Logger) (*remote, error) {
	dial := cfg.Dialer
	if dial == nil {
		dial = (&net.Dialer{Timeout: probeTimeout}).DialContext
	}
	// With a dialer of its own, the transport speaks HTTP/1.1, which passes every proxy.
	c := &remote{life: life, logger: logger, transport: &http.Transport{
		DialContext: dial, TLSHandshakeTimeout: probeTimeout, ResponseHeaderTimeout: responseTimeout,
		IdleConnTimeout: conn.IdleTimeout, MaxIdleConnsPerHost: maxIdlePerNode, DisableCompression: true,
	}}
	baseURL := wire.BaseURL
	if cfg.Certificates != "" {
		folder, err := certs.Open(cfg.Certificates)
		if err != nil {
			return nil, err
		}
		baseURL = wire.SecureURL
		c.transport.DialTLSContext = anonymousTLS(dial, folder)
	}
	for _, address := range cfg.Addresses {
		isURL := strings.Contains(address, "://")
		if cfg.Token != "" || cfg.WorkerToken != "" { // as the client does; visitors send tokens too
			address = wire.ForToken(address)
		}
		text, err := baseURL(address)
		if err != nil {
			return nil, err
		}
		base, err := url.Parse(text + "/")
		if err != nil {
			return nil, err
		}
		c.nodes = append(c.nodes, &endpoint{base: base, isURL: isURL})
	}
	context.AfterFunc(life, c.transport.CloseIdleConnections)
	return c, nil
}

type dialer = func(ctx context.Context, network, address string) (net.Conn, error)

// anonymousTLS verifies nodes with a directory's current CAs, and presents no certificate. In a
// cluster without tokens, the application's would make every visitor an admin.
func anonymousTLS(dial dialer, folder *certs.Folder) dialer {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, probeTimeout)
		defer cancel()
		plain, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		host := (&url.URL{Host: address}).Hostname()
		secured := tls.Client(plain, &tls.Config{RootCAs: folder.Current().Roots, ServerName: host})
		if err := secured.HandshakeContext(ctx); err != nil {
			_ = plain.Close()
			return nil, err
		}
		return secured, nil
	}
}

// RoundTrip sends a request to a node that has just responded to a probe. If that fails, a read
// moves on to the next node. Anything else may have had an effect, and is never sent again.
//
// The request's context must end once the response has been read.
func (c *remote) RoundTrip(r *http.Request) (*http.Response, error) {
	candidates := slices.Clone(c.nodes)
	for {
		node, err := c.choose(r.Context(), candidates)
		if err != nil {
			if r.Context().Err() == nil && c.life.Err() == nil && !c.inOutage.Swap(true) {
				c.logger.Warn("the dashboard and approval links are unavailable: no node responds", "error", err)
			}
			return nil, fmt.Errorf("%w: %w", errNoNode, err)
		}
		c.inOutage.Store(false)
		c.preferred.Store(node)
		res, err := c.transport.RoundTrip(node.request(c.whileAlive(r.Context(), node), r))
		if err == nil && needsCertificate(res) {
			_ = res.Body.Close()
			return nil, errNeedsCertificate
		}
		candidates = slices.DeleteFunc(candidates, func(e *endpoint) bool { return e == node })
		if err == nil || !isRead(r) || len(candidates) == 0 {
			return res, err
		}
	}
}

// request addresses a copy of a visitor's request to the endpoint.
func (e *endpoint) request(ctx context.Context, r *http.Request) *http.Request {
	out := r.WithContext(ctx)
	out.URL = e.base.JoinPath(r.URL.EscapedPath())
	out.URL.RawQuery = r.URL.RawQuery
	out.Header = visitorHeaders(r)
	if e.isURL {
		out.Header.Set(wire.VisitedHostHeader, r.Host)
		out.Host = e.base.Host
	}
	return out
}

func isRead(r *http.Request) bool {
	return (r.Method == http.MethodGet || r.Method == http.MethodHead) && r.ContentLength == 0
}

// needsCertificate reports whether a node has rejected the connection rather than the visitor, who
// would have got the sign-in form. The node's own advice, to set FANFOLD_TLS, would not help.
func needsCertificate(res *http.Response) bool {
	return res.TLS != nil && res.Request.Method == http.MethodGet && res.StatusCode == http.StatusUnauthorized &&
		strings.HasPrefix(res.Header.Get("Content-Type"), "text/plain")
}
