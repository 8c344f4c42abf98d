package api

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"net/http"
	"runtime/debug"
	"strings"
	"sync"
	"time"

	"connectrpc.com/connect"
	"github.com/cockroachdb/pebble/v2"
	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/cluster/find"
	"github.com/fanfold/fanfold/cluster/internal/history"
	"github.com/fanfold/fanfold/cluster/internal/httpapi"
	"github.com/fanfold/fanfold/cluster/internal/jobindex"
	"github.com/fanfold/fanfold/cluster/openapi"
	"github.com/fanfold/fanfold/cluster/people"
	"github.com/fanfold/fanfold/cluster/plainjson"
	"github.com/fanfold/fanfold/cluster/zones"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

// readMax bounds one message of a client: a full SubmitJobs call, or a worker's message of reports.
const readMax = 16 << 20

// Config is what the API server is given beside its host.
type Config struct {
	Logger *slog.Logger // default: discard
	// Client reaches other nodes' API, for forwarding. It has to speak HTTP/2 without TLS. Default: a
	// pooled one.
	Client *http.Client
	// Address is this node's advertised API address. Calls to any other count as proxied.
	Address string
	// ProxyGrace is how long a proxied, relayed or polling worker may take to reconnect. Default:
	// DefaultProxyGrace.
	ProxyGrace time.Duration
	// Version of this binary, for /livez.
	Version string
	// Now is the wall clock that webhooks are held against. Default time.Now.
	Now func() time.Time
	// Zones is the database of time zones that a schedule gets its rules from when the log has none. Default zones.Newest.
	Zones func() zones.Database
	// Metrics answers GET /metrics; nil: nothing does.
	Metrics http.Handler
	// History is the node's metrics history. Default: an empty one.
	History *history.Store
	// Changes returns applied entries of the log that follow an index, as backup.Change has them, or ErrLogCut. BackedUp is told until where a backup has
	// them. Without both nobody can follow the log.
	Changes  func(after uint64) ([]byte, error)
	BackedUp func(index uint64)
	// Pages makes what answers below PagesPath from the API itself; nil: nothing does.
	Pages     func(apiv1connect.FanfoldHandler) http.Handler
	PagesPath string
	// People are let in to the pages by what others say of them; nil: nobody is.
	People *people.People
	// Acknowledged receives the IDs of accepted submissions before the response is sent; may be nil.
	Acknowledged func(ids []string)
	// NoAudit keeps no list of what people change.
	NoAudit bool
	// IgnoreTokens answers callers without one, whatever the cluster says.
	IgnoreTokens bool
}

// server answers the API of one node. A handler validates, translates and calls: the engine for what
// changes something, a view for what reads, the leader when this node is not it. It decides nothing.
// It has no state but caches, so that it outlives terms and machines.
type server struct {
	h      Host
	cfg    Config
	logger *slog.Logger
	graphs *graphCache
	peers  *peers
	offers connected
	finder *find.Finder
	jobs   *jobindex.Index
}

var _ apiv1connect.FanfoldHandler = (*server)(nil)

// New returns the handler of a node's API port: Connect, gRPC, gRPC-Web, JSON by POST, the
// plain HTTP API, /livez and /readyz.
func New(h Host, cfg Config) http.Handler {
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if cfg.ProxyGrace == 0 {
		cfg.ProxyGrace = DefaultProxyGrace
	}
	if cfg.Now == nil {
		cfg.Now = time.Now
	}
	if cfg.History == nil {
		cfg.History = history.New()
	}
	if cfg.Zones == nil {
		cfg.Zones = zones.Newest
	}
	s := &server{h: h, cfg: cfg, logger: cfg.Logger, graphs: newGraphCache(), peers: newPeers(cfg.Client), finder: find.New(func() *fsm.View { return h.Machine().View() })}
	s.jobs = jobindex.New(h.Machine)
	json := plainjson.Codecs()
	path, handler := apiv1connect.NewFanfoldHandler(s,
		connect.WithCodec(wire.Codec{}),
		connect.WithCodec(json[0]), connect.WithCodec(json[1]), connect.WithCodec(plainjson.Snake()),
		connect.WithReadMaxBytes(readMax),
		// Compressing what goes out costs 20-50 times what it saves on a local network; what comes in
		// compressed is understood.
		connect.WithCompressMinBytes(math.MaxInt32),
		connect.WithRecover(s.recovered))
	mux := http.NewServeMux()
	mux.Handle(path, withTypeNamed(s.withSizeLimit(s.withConnection(wire.Duplex(s.withRelay(handler))))))
	mux.Handle(httpapi.Path, httpapi.New(backend{s}))
	s.addGRPCServices(mux)
	hooks := newReceiver(s)
	mux.Handle("POST /hooks/{namespace}/{source...}", hooks)
	mux.Handle("POST /hooks/{$}", hooks)
	mux.Handle(wire.AnswerPath+"{link}", newAnswers(s))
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
	if cfg.Metrics != nil {
		mux.Handle("GET /metrics", s.withRelay(cfg.Metrics))
	}
	if cfg.Pages != nil {
		mux.Handle(cfg.PagesPath, s.pages(cfg.Pages(s)))
		mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Location", strings.TrimPrefix(cfg.PagesPath, "/")) // relative: a proxy may have a path before it
			w.WriteHeader(http.StatusFound)
		})
	}
	return s.ownClusterOnly(s.rejectRemovedNodes(s.authorized(mux)))
}

// livez says that the process answers. It never depends on a quorum: restarting a healthy node
// because its peers are down would make an outage longer.
func (s *server) livez(w http.ResponseWriter, _ *http.Request) {
	_, _ = fmt.Fprintf(w, "ok %s\n", s.cfg.Version)
}

// readyz says whether calls to this node can succeed: it leads, or knows who does, and nothing ails it.
func (s *server) readyz(w http.ResponseWriter, _ *http.Request) {
	if why := s.unready(); why != "" {
		http.Error(w, why, http.StatusServiceUnavailable)
		return
	}
	_, _ = fmt.Fprintln(w, "ok")
}

func (s *server) unready() (why string) {
	if _, leading := s.h.Leading(); !leading {
		if _, known := s.h.LeaderAPI(); !known {
			return "no leader known"
		}
	}
	return s.h.Unready()
}

// recovered answers a call that ended in a panic. One panic is no bug: Pebble's, when a read meets a
// state that was just closed, for a snapshot took its place or the node shuts down.
func (s *server) recovered(_ context.Context, spec connect.Spec, _ http.Header, p any) error {
	if err, ok := p.(error); ok && errors.Is(err, pebble.ErrClosed) {
		return s.fail(err)
	}
	s.logger.Error("panic in a handler", "procedure", spec.Procedure, "panic", p, "stack", string(debug.Stack()))
	return s.fail(fmt.Errorf("panic: %v", p))
}

// method is a unary call as the generated client has it: a method expression of FanfoldClient.
type method[Q, R any] func(apiv1connect.FanfoldClient, context.Context, *connect.Request[Q]) (*connect.Response[R], error)

// onLeader answers a unary call by this node's engine if this node leads, and by the leader otherwise.
func onLeader[Q, R any](ctx context.Context, s *server, req *connect.Request[Q], there method[Q, R],
	here func(context.Context, *engine.Engine, *Q) (*R, error)) (*connect.Response[R], error) {
	// This comes first: may leaves some checks to the leader, and the node could be elected in between.
	eng, leading := s.h.Leading()
	if err := s.may(ctx, any(req.Msg).(proto.Message)); err != nil {
		return nil, s.fail(err)
	}
	if !leading {
		return forward(ctx, s, req, there)
	}
	res, err := here(s.deed(ctx, any(req.Msg).(proto.Message)), eng, req.Msg)
	if errors.Is(err, engine.ErrNotLeader) { // deposed before anything was proposed
		return forward(ctx, s, req, there)
	}
	if err != nil {
		return nil, s.fail(err)
	}
	return connect.NewResponse(res), nil
}

// reading answers a unary read from a view: after a read index on the leader, or, when the caller
// asked for that, from this node's own state whatever its age.
func reading[Q any, R any](ctx context.Context, s *server, req *connect.Request[Q], stale bool, there method[Q, R],
	read func(*fsm.View, *Q) (*R, error)) (*connect.Response[R], error) {
	if stale {
		if err := s.may(ctx, any(req.Msg).(proto.Message)); err != nil {
			return nil, s.fail(err)
		}
		res, err := viewing(s, req.Msg, read)
		if err != nil {
			return nil, s.fail(err)
		}
		return connect.NewResponse(res), nil
	}
	return onLeader(ctx, s, req, there, func(ctx context.Context, eng *engine.Engine, q *Q) (*R, error) {
		if _, err := eng.ReadIndex(ctx); err != nil {
			return nil, err
		}
		return viewing(s, q, read)
	})
}

func viewing[Q, R any](s *server, q *Q, read func(*fsm.View, *Q) (*R, error)) (*R, error) {
	v := s.h.Machine().View()
	defer v.Close()
	return read(v, q)
}

// leading returns the engine for a stream, which only the leader serves.
func (s *server) leading() (*engine.Engine, error) {
	if eng, ok := s.h.Leading(); ok {
		return eng, nil
	}
	return nil, engine.ErrNotLeader
}

// withSizeLimit refuses a call that says it is too large before reading it, in the words of the API:
// Connect's own refusal, which still holds for what does not say its size, carries no detail.
func (s *server) withSizeLimit(next http.Handler) http.Handler {
	errors := connect.NewErrorWriter()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ContentLength > readMax && errors.IsSupported(r) {
			_ = errors.Write(w, r, s.fail(tooLarge("the request is %d bytes; the maximum is %d: split it into several calls", r.ContentLength, readMax)))
			return
		}
		next.ServeHTTP(w, r)
	})
}

// duplex runs both directions of a stream and returns when both have ended. receive's error ends
// send's context; the end of send ends receive. receive returns nil when the client has no more to
// say, and send then goes on.
func duplex(ctx context.Context, receive, send func(context.Context) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	received := make(chan error, 1)
	go func() {
		err := receive(ctx)
		if err != nil {
			cancel(err)
		}
		received <- err
	}()
	sent := send(ctx)
	cancel(errSent)
	if c := connectionOf(ctx); c != nil {
		c.stopRead() // or the handler could not return before the client sends something more
	}
	if err := <-received; err != nil && !errors.Is(context.Cause(ctx), errSent) {
		return err
	}
	return sent
}

var errSent = errors.New("cluster: stream ended")

// requireVersion rejects a call with message until the cluster has been upgraded to version. A
// handler must call it before it proposes a command of that version, because a node that runs an
// older binary stops at a command that it does not know.
func (s *server) requireVersion(version uint32, message string) error {
	if s.h.Machine().Version() < version {
		return refuse(fsm.CodeConflict, message)
	}
	return nil
}
