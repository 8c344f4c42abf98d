package sdk

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"connectrpc.com/connect"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire"
	"github.com/fanfold/fanfold/sdk/api/wire/certs"
	"github.com/fanfold/fanfold/sdk/internal/conn"
	"github.com/fanfold/fanfold/sdk/internal/private"
	"github.com/fanfold/fanfold/sdk/internal/streams"
	"github.com/fanfold/fanfold/sdk/internal/viewmux"
)

// ClientConfig configures a [Client]. The zero value of each field selects its default.
type ClientConfig struct {
	// Addresses lists nodes or proxies, each as host:port or as a URL, which may have a path prefix.
	// One is enough; list all nodes, or a load balancer, to tolerate a failure. Default
	// 127.0.0.1:7400, which is an error if FANFOLD_ADDR names another node; see [FromEnv].
	//
	// With a token, host:port means TLS, except on loopback. For nodes without TLS, write
	// http://host:port.
	Addresses []string
	// Namespace is the namespace of this client's jobs and workers. Default "default".
	Namespace string
	// Certificates enables TLS or mutual TLS. It is a directory as created by `fanfold tls init`,
	// with the nodes' CA (ca.crt), the client's certificate (tls.crt and tls.key), or both. All
	// addresses then use HTTPS, whether or not they begin with https://. The files are reloaded
	// when they change.
	Certificates string
	// Token is the API token, for clusters that require authentication. Create one with `fanfold
	// token create`.
	Token string
	// WorkerToken is the token with which this client's workers take and report tasks. It needs the
	// role work. Everything else uses Token, including what a task does through [ClientOf]. If only
	// one of the two is set, it serves for both.
	WorkerToken string
	// Dialer opens connections, with a timeout of 3 s each. Default: a net.Dialer. Tests use it to
	// run without ports.
	Dialer func(ctx context.Context, network, address string) (net.Conn, error)
	// HTTPClient replaces the built-in client, which uses HTTP/1.1 for submissions and streams and
	// HTTP/2 for other calls. Dialer, Certificates and the tokens are then ignored. It must speak
	// HTTP/2, unencrypted for http:// addresses.
	HTTPClient *http.Client
	// Codec encodes and decodes inputs, results and checkpoints, for example to encrypt them. All
	// applications that share jobs need the same codec. Default: none; values are stored as JSON.
	Codec Codec
	// OnSubmit is middleware for every submission. The first interceptor is the outermost.
	OnSubmit []SubmitInterceptor
	// Interceptors wrap every call and stream to a node, for example to add credentials, traces or
	// metrics. The first is the outermost. Each retry of a call passes through them again.
	Interceptors []connect.Interceptor
	// Logger receives reconnects and retries at level debug, and problems that need attention at
	// level warn. Default: slog.Default, for warnings and errors only.
	Logger *slog.Logger

	source    string // the environment variable that Addresses came from, if any
	sourceErr error  // why source could not be read; NewClient returns it
}

func (cfg *ClientConfig) sendsToken() bool {
	return cfg.HTTPClient == nil && (cfg.Token != "" || cfg.WorkerToken != "")
}

const defaultAddress = "127.0.0.1:7400"

// defaultTimeout limits a call whose context has no deadline.
const defaultTimeout = 30 * time.Second

// Client is a connection to a cluster. It is safe for concurrent use, and one client per process is
// enough.
//
// A client finds the leader from any address, follows failovers, and batches concurrent requests.
// It retries until the caller's deadline, or for 30 s without progress if there is none. If no node
// has ever responded, a call without a deadline fails after 2.5 s, and a call with a deadline logs
// a warning at that point.
type Client struct {
	//lint:ignore U1000 private.StaticOf uses it
	packageHandle
	clientHandle

	cfg       ClientConfig
	firstURL  string // of cfg.Addresses[0]
	secure    bool   // cfg.Certificates is in use
	http      *http.Client
	ownsHTTP  bool // http is the built-in client
	calls     *wire.Heeding
	log       *slog.Logger
	reach     *reachability
	stability conn.Stability
	router    *conn.Router
	submits   *submitter
	awaits    *awaiter
	feeds     viewmux.Feeds
	polls     streams.Polls

	transferWarnings transferWarnings
	// forWorkers carries cfg.WorkerToken, if that differs from cfg.Token. Otherwise it is nil.
	forWorkers *Client
	supervisor supervisor // nil unless package embedded has created the client
	// workerLabels are those that the supervisor adds to each worker.
	workerLabels map[string]string

	life        context.Context // canceled by Close
	end         context.CancelCauseFunc
	connections *conn.Lifetime // outlasts life while a worker keeps leases after its Run

	mu    sync.Mutex                            // guards stubs and bases
	stubs map[string]apiv1connect.FanfoldClient // by base URL
	bases map[apiv1connect.FanfoldClient]string // the inverse of stubs
}

// NewClient validates the configuration and returns a client. It does not connect or start
// goroutines until the first call.
func NewClient(cfg ClientConfig) (*Client, error) {
	cfg.Namespace = cmp.Or(cfg.Namespace, "default")
	if cfg.Logger == nil {
		cfg.Logger = warnings()
	}
	var errs []error
	if len(cfg.Addresses) == 0 {
		cfg.Addresses = []string{defaultAddress}
		if err := checkDefaultAddress(); err != nil {
			errs = append(errs, err)
		}
	}
	if cfg.sourceErr != nil {
		errs = append(errs, fmt.Errorf("%s: %w", cfg.source, cfg.sourceErr))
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
		if cfg.sendsToken() {
			a = wire.ForToken(a)
		}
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
	cfg.Token = cmp.Or(cfg.Token, cfg.WorkerToken)
	c := newClient(cfg, urls, folder)
	if cfg.WorkerToken != "" && cfg.WorkerToken != cfg.Token {
		cfg.Token = cfg.WorkerToken
		c.forWorkers = newClient(cfg, urls, folder)
	}
	return c, nil
}

// checkDefaultAddress rejects a client without addresses if the environment names another cluster.
// Its jobs would go to whichever node runs on this machine.
func checkDefaultAddress() error {
	named := splitAddresses(os.Getenv(addressVariable))
	isDefault := func(address string) bool {
		url, _ := wire.BaseURL(strings.Replace(address, "localhost", "127.0.0.1", 1))
		return strings.HasSuffix(url, "://"+defaultAddress)
	}
	if len(named) == 0 || slices.ContainsFunc(named, isDefault) {
		return nil
	}
	// The variable's value is left out, because a URL may contain a password.
	return fmt.Errorf("Addresses is empty, but %s names another node than the default, %s: "+
		"use sdk.NewClient(sdk.FromEnv()), or set Addresses", addressVariable, defaultAddress)
}

// newClient creates a client from a valid configuration, its base URLs and its certificates.
func newClient(cfg ClientConfig, urls []string, folder *certs.Folder) *Client {
	c := &Client{
		cfg: cfg, firstURL: urls[0], secure: folder != nil, http: cfg.HTTPClient, log: cfg.Logger,
		stubs: map[string]apiv1connect.FanfoldClient{}, bases: map[apiv1connect.FanfoldClient]string{},
	}
	c.clientHandle = private.New(clientInternals{c})
	c.life, c.end = context.WithCancelCause(context.Background())
	c.reach = &reachability{nodes: cfg.Addresses}
	c.connections = conn.NewLifetime()
	c.router = conn.NewRouter(c.connections.Context(), conn.Config{
		URLs: urls, Secure: c.secure, Status: c.clusterStatus, TestStream: c.testStream, OnSearch: c.reach.record,
		Stability: &c.stability,
	})
	if c.http == nil {
		c.ownsHTTP = true
		c.http = conn.NewHTTPClient(c.router, conn.HTTPConfig{
			Dial: cfg.Dialer, Certificates: folder, Dialed: &c.reach.dialed, Submits: maxFlights, Polls: maxPolls,
		})
		if cfg.Token != "" {
			c.http.Transport = &wire.Bearer{Token: func() string { return cfg.Token }, By: c.http.Transport}
		}
	} else {
		c.reach.dialed.Store(true) // a custom client's dials cannot be observed
	}
	c.calls = &wire.Heeding{By: c.http}
	c.submits = &submitter{client: c, streams: submitStreams{life: c.life, idle: map[apiv1connect.FanfoldClient][]*submitStream{}}}
	c.awaits = &awaiter{client: c, waiting: map[string][]*waiter{}}
	return c
}

// Close closes the client's connections. Calls in progress fail with [ErrClosed]. Jobs are not
// affected, and a task that has outlasted [Worker.Run] keeps its lease.
func (c *Client) Close() error {
	c.end(ErrClosed)
	c.connections.Close()
	if c.ownsHTTP {
		c.http.CloseIdleConnections()
	}
	if c.forWorkers != nil {
		return c.forWorkers.Close()
	}
	return nil
}

// maxMessage limits the size of a received message, to guard against a broken or hostile peer.
const maxMessage = 32 << 20

// api creates the API stub of one node.
func (c *Client) api(base string) apiv1connect.FanfoldClient {
	return apiv1connect.NewFanfoldClient(c.router.Requester(base, c.calls), base,
		connect.WithCodec(wire.Codec{}),
		connect.WithReadMaxBytes(maxMessage),
		// Without this, Connect asks for gzip, and the leader spends its time on it.
		connect.WithAcceptCompression("gzip", nil, nil),
		connect.WithInterceptors(c.cfg.Interceptors...),
	)
}

// pick returns the base URL and the stub of the node for the next call.
func (c *Client) pick(ctx context.Context) (string, apiv1connect.FanfoldClient) {
	base := c.router.Pick(ctx)
	return base, c.stub(base)
}

// stub returns the cached API stub of a node.
func (c *Client) stub(base string) apiv1connect.FanfoldClient {
	c.mu.Lock()
	defer c.mu.Unlock()
	api := c.stubs[base]
	if api == nil {
		api = c.api(base)
		c.stubs[base], c.bases[api] = api, base
	}
	return api
}

// baseOf returns the base URL of a stub.
func (c *Client) baseOf(api apiv1connect.FanfoldClient) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.bases[api]
}

// clusterStatus implements conn.Config.Status.
func (c *Client) clusterStatus(ctx context.Context, base string) (*apiv1.ClusterStatusResponse, error) {
	return c.stub(base).ClusterStatus(ctx, &apiv1.ClusterStatusRequest{Brief: true})
}

// testStream implements conn.Config.TestStream.
func (c *Client) testStream(ctx context.Context, base string) error {
	stream, err := c.stub(base).AwaitJobs(ctx)
	if err != nil {
		return err
	}
	err = stream.Send(new(apiv1.AwaitJobsRequest))
	if err == nil || errors.Is(err, io.EOF) {
		_, err = stream.Receive()
	}
	return err
}

// The environment variables that FromEnv and the command line read.
const (
	addressVariable      = "FANFOLD_ADDR"
	certificatesVariable = "FANFOLD_TLS"
	contextVariable      = "FANFOLD_CONTEXT"
	tokenVariable        = "FANFOLD_TOKEN"
	workerTokenVariable  = "FANFOLD_WORKER_TOKEN"
)

// FromEnv returns a client configuration from the environment variables that the command line uses:
//
//   - FANFOLD_ADDR: comma-separated node addresses.
//   - FANFOLD_TLS: the directory with the client's certificates.
//   - FANFOLD_TOKEN: the API token.
//   - FANFOLD_WORKER_TOKEN: a separate token for workers.
//   - FANFOLD_CONTEXT: a cluster saved with `fanfold context set`, used if FANFOLD_ADDR is not set.
//
// If none is set, the client connects to 127.0.0.1:7400. The caller may set the other fields. A
// client never takes its settings from the environment by itself, but one without addresses warns
// if FANFOLD_ADDR names another cluster.
//
//	client, err := sdk.NewClient(sdk.FromEnv())
func FromEnv() ClientConfig {
	cfg := ClientConfig{Certificates: os.Getenv(certificatesVariable), Token: os.Getenv(tokenVariable), WorkerToken: os.Getenv(workerTokenVariable)}
	list := os.Getenv(addressVariable)
	if name := os.Getenv(contextVariable); list == "" && name != "" {
		file, err := wire.ReadContexts()
		if err == nil {
			var kept wire.Context
			if kept, err = file.Get(name); err == nil {
				list = kept.Address
				cfg.Certificates = cmp.Or(cfg.Certificates, kept.TLS)
				cfg.Token = cmp.Or(cfg.Token, kept.Token)
			}
		}
		cfg.source, cfg.sourceErr = contextVariable, err
	} else if list != "" {
		cfg.source = addressVariable
	}
	if list == "" {
		return cfg
	}
	cfg.Addresses = splitAddresses(list)
	if len(cfg.Addresses) == 0 {
		cfg.Addresses = []string{list} // let NewClient reject it
	}
	return cfg
}

func splitAddresses(list string) []string {
	return strings.FieldsFunc(list, func(r rune) bool { return r == ',' || r == ' ' })
}

// warnings returns the default logger, which passes warnings and errors to slog.Default.
func warnings() *slog.Logger { return slog.New(warningsOnly{slog.Default().Handler()}) }

type warningsOnly struct{ slog.Handler }

func (h warningsOnly) Enabled(ctx context.Context, l slog.Level) bool {
	return l >= slog.LevelWarn && h.Handler.Enabled(ctx, l)
}

func (h warningsOnly) WithAttrs(attrs []slog.Attr) slog.Handler {
	return warningsOnly{h.Handler.WithAttrs(attrs)}
}

func (h warningsOnly) WithGroup(name string) slog.Handler {
	return warningsOnly{h.Handler.WithGroup(name)}
}
