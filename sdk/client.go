package sdk

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"time"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/sdk/api/newer"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire"
	"github.com/fanfold/fanfold/sdk/api/wire/certs"
)

// ClientConfig configures a Client. The zero value of each field means its default.
type ClientConfig struct {
	// Addresses of one or more nodes, as host:port or http://host:port. One is enough to find the
	// leader; all are better when that one is down. Default 127.0.0.1:7400.
	Addresses []string
	// Namespace of all jobs and workers of this client. Default "default".
	Namespace string
	// Certificates is a folder with ca.crt (the CA of the nodes), tls.crt and tls.key (of this program), as `fanfold tls init` makes them; either
	// may be missing. All addresses are https:// then, with or without it. The files are read again when they change.
	Certificates string
	// Token says to a cluster that asks for one who this program is. `fanfold token create` makes it.
	Token string
	// Dialer opens connections, each within 3 s. Default net.Dialer. Tests give one that needs no ports.
	Dialer func(ctx context.Context, network, address string) (net.Conn, error)
	// HTTPClient takes the place of the client's own, which speaks HTTP/1.1 for submissions and streams and HTTP/2 for all else; then Dialer,
	// Certificates and Token are not used. It must speak HTTP/2 to the addresses, without encryption for http://.
	HTTPClient *http.Client
	// Codec encodes inputs, results and checkpoints on their way to the cluster, and decodes them. All
	// programs that share jobs need the same. Default: none, values are stored as JSON.
	Codec Codec
	// OnSubmit wraps every submission of this client, the first one outermost.
	OnSubmit []SubmitInterceptor
	// Interceptors wrap every call and stream to a node, the first one outermost: for credentials, traces
	// and metrics. A call that is tried again passes them again.
	Interceptors []connect.Interceptor
	// Logger gets reconnects and retries at debug, and what needs a person at warn. Default: slog.Default, from
	// warn up.
	Logger *slog.Logger

	source  string // where Addresses are from; "" = the program
	misread error  // why source could not be read: for NewClient to say
}

// defaultTimeout bounds a call whose context has no deadline.
const defaultTimeout = 30 * time.Second

// Client talks to a cluster. It finds the leader from any address and follows it, retries within the
// caller's deadline (30 s when there is none) and never for ever, and sends what is asked concurrently
// in common messages. As long as no node has ever answered it, a call without a deadline fails after 2.5 s,
// and one with a deadline has a line of the Logger say so then. All methods are safe for concurrent use. One
// client per process is enough.
type Client struct {
	cfg     ClientConfig
	http    *http.Client
	own     bool // http is ours to close
	calls   *wire.Heeding
	log     *slog.Logger
	reach   *reach
	line    line
	route   *route
	submits *submitter
	awaits  *awaiter
	life    context.Context // ends with Close
	end     context.CancelCauseFunc
}

// NewClient checks the configuration. It opens no connection and starts nothing; the first call does.
func NewClient(cfg ClientConfig) (*Client, error) {
	if len(cfg.Addresses) == 0 {
		cfg.Addresses = []string{"127.0.0.1:7400"}
	}
	if cfg.Namespace == "" {
		cfg.Namespace = "default"
	}
	if cfg.Logger == nil {
		cfg.Logger = warnings()
	}
	var errs []error
	if cfg.misread != nil {
		errs = append(errs, fmt.Errorf("%s: %w", cfg.source, cfg.misread))
	}
	if !validName(cfg.Namespace) {
		errs = append(errs, fmt.Errorf("Namespace %q: %s", cfg.Namespace, nameRule))
	}
	urls, baseURL := make([]string, len(cfg.Addresses)), wire.BaseURL
	var folder *certs.Folder
	if cfg.Certificates != "" && cfg.HTTPClient == nil {
		var err error
		if folder, err = certs.Open(cfg.Certificates); err != nil {
			errs = append(errs, fmt.Errorf("Certificates: %w", err))
		}
		baseURL = wire.SecureURL
	}
	for i, a := range cfg.Addresses {
		u, err := baseURL(a)
		if err != nil && cfg.source != "" {
			err = fmt.Errorf("%s: %w", cfg.source, err)
		}
		if err != nil {
			errs = append(errs, err)
		}
		urls[i] = u
	}
	if len(errs) > 0 {
		return nil, fmt.Errorf("sdk: client configuration: %w", errors.Join(errs...))
	}
	c := &Client{cfg: cfg, http: cfg.HTTPClient, log: cfg.Logger}
	c.life, c.end = context.WithCancelCause(context.Background())
	c.reach = &reach{nodes: cfg.Addresses}
	c.route = newRoute(urls, c.api, c.reach.asked)
	if c.http == nil {
		c.http, c.own = newHTTPClient(c.life, cfg.Dialer, folder, &c.reach.dials, &c.line, c.route), true
		if cfg.Token != "" {
			c.http.Transport = &wire.Bearer{Token: func() string { return cfg.Token }, By: c.http.Transport}
		}
	} else {
		c.reach.dials.Store(true) // not ours to see
	}
	c.calls = &wire.Heeding{By: c.http}
	c.route.secure = folder != nil
	c.route.barred = func(leader string) {
		c.log.Warn("the leader is not behind the https:// addresses of this client: waiting for jobs and workers need it; have the proxy pass calls to all nodes, or give an address of each",
			"leader", leader, "addresses", urls)
	}
	c.submits = &submitter{client: c, streams: submitStreams{life: c.life, idle: map[apiv1connect.FanfoldClient][]*submitStream{}}}
	c.awaits = &awaiter{client: c, waiting: map[string][]*waiter{}}
	return c, nil
}

// Close ends all calls in flight with ErrClosed and closes the connections. Jobs are not affected.
func (c *Client) Close() error {
	c.end(ErrClosed)
	if c.own {
		c.http.CloseIdleConnections()
	}
	return nil
}

// maxMessage bounds what the client reads as one message: an attack or a mistake, not a value.
const maxMessage = 32 << 20

// api is a stub for one node.
func (c *Client) api(base string) apiv1connect.FanfoldClient {
	return newer.Than(apiv1connect.NewFanfoldClient(c.calls, base,
		connect.WithCodec(wire.Codec{}),
		connect.WithReadMaxBytes(maxMessage),
		// Without this, Connect asks for gzip, and the leader spends its time on it.
		connect.WithAcceptCompression("gzip", nil, nil),
		connect.WithInterceptors(c.cfg.Interceptors...),
	))
}
