package api

import (
	"cmp"
	"context"
	"log/slog"
	"math"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/cluster/internal/api/authz"
	"github.com/fanfold/fanfold/cluster/internal/api/inbound"
	"github.com/fanfold/fanfold/cluster/internal/api/signalexamples"
	"github.com/fanfold/fanfold/cluster/internal/httpapi"
	"github.com/fanfold/fanfold/cluster/internal/jobindex"
	"github.com/fanfold/fanfold/cluster/internal/metrichistory"
	"github.com/fanfold/fanfold/cluster/internal/openapi"
	"github.com/fanfold/fanfold/cluster/internal/problems"
	"github.com/fanfold/fanfold/cluster/internal/reqlimit"
	"github.com/fanfold/fanfold/cluster/internal/resourcelimit"
	"github.com/fanfold/fanfold/cluster/internal/sso"
	"github.com/fanfold/fanfold/cluster/internal/strictjson"
	"github.com/fanfold/fanfold/cluster/tzdata"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/versioncheck"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

// readMax limits one message of a client: a full SubmitJobs call, or a worker's batch of reports.
const readMax = 16 << 20

// Config configures the API server.
type Config struct {
	Logger *slog.Logger // default: discard
	// Client forwards calls to other nodes. It must support HTTP/2 without TLS, and must not add a
	// token of its own. Default: a pooled client.
	Client *http.Client
	// Address is this node's advertised API address. Calls to any other count as proxied.
	Address string
	// ProxyGrace is how long a proxied, relayed or polling worker may take to reconnect. Default:
	// DefaultProxyGrace.
	ProxyGrace time.Duration
	// Version is the binary's version, shown by /livez.
	Version string
	// Now is the wall clock for webhook timestamps and the expiry of tokens and links. Default:
	// time.Now.
	Now func() time.Time
	// Zones returns the time zone database for zones whose rules are not replicated yet. Default:
	// tzdata.Newest.
	Zones func() tzdata.Database
	// Metrics serves GET /metrics. It may be nil.
	Metrics http.Handler
	// NewMetrics, if not nil, builds Metrics from the source of the node's problems.
	NewMetrics func(survey func() (*problems.Survey, error)) http.Handler
	// History is the node's metrics history. Default: an empty one.
	History *metrichistory.Store
	// Changes returns the applied entries after an index, encoded as backup.Change, or
	// backup.ErrLogCut. BackedUp receives the index up to which a backup has stored them. Continuous
	// backup needs both.
	Changes  func(after uint64) ([]byte, error)
	BackedUp func(index uint64)
	// Restorable receives a backup's word, at the cluster's time askedMS, that it can restore the
	// entries up to index, or is broken if that is 0. This node has caught up since. It may be nil.
	Restorable func(index uint64, askedMS int64)
	// Pages builds the dashboard, which is served below PagesPath and calls the API in process. It
	// may be nil.
	Pages     func(apiv1connect.FanfoldHandler) http.Handler
	PagesPath string
	// People configures single sign-on for the dashboard. It may be nil.
	People *sso.Config
	// Acknowledged receives the IDs of accepted submissions before the response is sent; may be nil.
	Acknowledged func(ids []string)
	// DropLease is cluster.Config.DropLease; may be nil.
	DropLease func(m *fsm.Machine, task fsm.TaskRef, step string) bool
	// Faults is cluster.Config.Faults; may be nil.
	Faults Faults
	// Streams and Memory limit all requests together. Default: the limits of a node with ample
	// resources.
	Streams *resourcelimit.Streams
	Memory  *resourcelimit.Memory
	// NoAudit disables the audit log.
	NoAudit bool
	// IgnoreTokens accepts calls without a token even if the cluster has tokens.
	IgnoreTokens bool
	// Secrets returns the IDs of the cluster secrets that the node trusts. If it has any, it admits only
	// callers with a token or a valid certificate, even if the cluster has no tokens. Default: "".
	Secrets func() string
	// SecretFile returns the value of secret.FileHeader. Default: "".
	SecretFile func() string
	// OwnerSecret is cluster.Config.OwnerSecret.
	OwnerSecret string
	// PortNeedsToken makes callers on the network who have no certificate need a token, even if the
	// cluster has none.
	PortNeedsToken bool
	// Exposed says that the node listens beyond loopback.
	Exposed bool
	// TokensNoted reports whether the cluster is known to have tokens, even if this node's state lacks
	// them. Default: never.
	TokensNoted func() bool
	// UntilFirstToken is for tests under virtual time. It is done once the node has heard of a token.
	// Until then, streams do not poll for one. Default: they always do.
	UntilFirstToken context.Context
	// BrowserHosts is cluster.Config.BrowserHosts.
	BrowserHosts []string

	fields *versioncheck.Table // versioncheck.Fields, except in tests
}

// server implements the API of one node. It has no state but caches, so it outlives terms and state
// machines.
type server struct {
	host    Host
	cfg     Config
	logger  *slog.Logger
	graphs  *graphCache
	peers   *peers
	pacer   *resourcelimit.Pacer
	workers workerCache
	finder  *jobindex.TextIndex
	jobs    *jobindex.Index
	census  problems.Paced[[]*fsm.RouteCensus]
	auth    *authz.Authenticator

	viewStreams streamCounts
	signalTypes signalexamples.Registry
	slowUploads slowUploads

	backupMS atomic.Int64  // when it last served a backup
	revoking chan struct{} // semaphore; see revokeToken
}

var _ apiv1connect.FanfoldHandler = (*server)(nil)

// New returns the handler of a node's API port: Connect, gRPC, gRPC-Web, JSON by POST, the
// plain HTTP API, /livez and /readyz.
func New(h Host, cfg Config) http.Handler {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	cfg.ProxyGrace = cmp.Or(cfg.ProxyGrace, DefaultProxyGrace)
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	if cfg.History == nil {
		cfg.History = metrichistory.New()
	}
	if cfg.Streams == nil {
		cfg.Streams = resourcelimit.NewStreams(resourcelimit.NewPlan(0, 0))
	}
	if cfg.Memory == nil {
		cfg.Memory = resourcelimit.NewMemory(resourcelimit.NewPlan(0, 0))
	}
	if cfg.Zones == nil {
		cfg.Zones = tzdata.Newest
	}
	if cfg.Secrets == nil {
		cfg.Secrets = func() string { return "" }
	}
	if cfg.SecretFile == nil {
		cfg.SecretFile = func() string { return "" }
	}
	if cfg.TokensNoted == nil {
		cfg.TokensNoted = func() bool { return false }
	}
	cfg.fields = cmp.Or(cfg.fields, versioncheck.Fields)
	s := &server{
		host:   h,
		cfg:    cfg,
		logger: cfg.Logger,
		graphs: newGraphCache(),
		pacer:  resourcelimit.NewPacer(),
		peers:  newPeers(cfg.Client),
		finder: jobindex.NewText(func() *fsm.View { return h.Machine().View() }),
		jobs:   jobindex.New(h.Machine),
	}
	s.revoking = make(chan struct{}, 1)
	s.census.Compute = s.takeCensus
	s.auth = s.authenticator()
	json := strictjson.Codecs()
	path, handler := apiv1connect.NewFanfoldHandler(s,
		connect.WithCodec(reqlimit.Proto(wire.Codec{})),
		connect.WithCodec(reqlimit.JSON(json[0])), connect.WithCodec(reqlimit.JSON(json[1])),
		connect.WithCodec(reqlimit.JSON(strictjson.Snake())),
		connect.WithReadMaxBytes(readMax), reqlimit.Gzip(readMax),
		// Compressing responses costs 20-50 times what it saves on a local network. Compressed
		// requests are accepted.
		connect.WithCompressMinBytes(math.MaxInt32),
		connect.WithRecover(s.recovered))
	mux := http.NewServeMux()
	mux.Handle(path, requireContentType(s.withSizeLimit(s.withConnection(wire.Duplex(s.withRelay(handler))))))
	mux.Handle(httpapi.Path, httpapi.New(backend{s}))
	s.addGRPCServices(mux)
	public := inbound.Config{
		Node: h, Client: s.peers.http, Logger: s.logger, Now: cfg.Now, ErrorInfo: s.errorInfo, Stopping: nodeStopping,
	}
	hooks := inbound.NewWebhookHandler(public)
	mux.Handle("POST /hooks/{namespace}/{source...}", hooks)
	mux.Handle("POST /hooks/{$}", hooks)
	mux.Handle(wire.AnswerPath+"{link}", inbound.NewApprovalHandler(public))
	backups := newBackups(s)
	mux.Handle("GET /backup", s.withRelay(backups))
	if cfg.Changes != nil && cfg.BackedUp != nil {
		mux.HandleFunc("GET /backup/changes", backups.changes)
	}
	mux.Handle("GET /debug/pprof/{name...}", s.withRelay(newProfiler()))
	mux.HandleFunc("GET /livez", s.livez)
	mux.HandleFunc("GET /readyz", s.readyz)
	document := sync.OnceValue(func() []byte { return openapi.Document(cfg.Version) })
	mux.HandleFunc("GET /openapi.json", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write(document())
	})
	if cfg.NewMetrics != nil {
		cfg.Metrics = cfg.NewMetrics(s.surveyProblems)
	}
	if cfg.Metrics != nil {
		mux.Handle("GET /metrics", s.withRelay(cfg.Metrics))
	}
	if cfg.Pages != nil {
		mux.Handle(cfg.PagesPath, s.wrapDashboard(cfg.Pages(s)))
		mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, _ *http.Request) {
			// relative, because a proxy may add a path prefix
			w.Header().Set("Location", strings.TrimPrefix(cfg.PagesPath, "/"))
			w.WriteHeader(http.StatusFound)
		})
	}
	authenticated := s.rejectRemovedNodes(s.auth.Wrap(s.withCapacity(mux)))
	return reqlimit.WithDeadline(s.withBrowserHosts(s.ownClusterOnly(authenticated)), isStream)
}

func (s *server) authenticator() *authz.Authenticator {
	pages, errors := s.cfg.PagesPath, connect.NewErrorWriter()
	return &authz.Authenticator{
		Node:         s.host,
		People:       s.cfg.People,
		PagesPath:    pages,
		IgnoreTokens: s.cfg.IgnoreTokens,
		Closed:       s.cfg.Secrets() != "",
		OwnerSecret:  s.cfg.OwnerSecret,
		Now:          s.cfg.Now,
		TokensNoted:  s.cfg.TokensNoted,
		Tokenless:    s.cfg.UntilFirstToken,
		Public:       func(r *http.Request) bool { return needsNoToken(r, pages) },
		Stream:       func(r *http.Request) bool { return isStream(r.URL.Path) || s.isLivePage(r) },
		RuleOf:       func(r *http.Request) authz.Rule { return ruleOf(r, pages) },
		Certificate:  func(r *http.Request) string { return callerOf(r).Name },
		WhyRejected:  func(r *http.Request) string { return callerOf(r).Wrong },
		NeedsToken:   s.needsToken,
		IsNode:       isNodeCall,
		IsRemoved:    s.isRemoved,
		Reject: func(w http.ResponseWriter, r *http.Request, why *fsm.Refusal) {
			rejectWith(errors, w, r, s.errorInfo(why))
		},
	}
}
