package embedded

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httputil"
	"sync"
)

// proxy is a reverse proxy for some of the node's paths. It passes on nothing else, so mounting it
// does not expose the API, backups or profiles.
type proxy struct {
	target    func(*http.Request) string // returns the path on the node, or "" if there is none
	reverse   *httputil.ReverseProxy
	shutdowns sync.Map // *http.Server to a context that ends with its Shutdown
}

func newProxy(to *network, logger *slog.Logger, target func(*http.Request) string) *proxy {
	protocols := new(http.Protocols)
	protocols.SetUnencryptedHTTP2(true) // its flow control limits what a connection in memory buffers
	return &proxy{target: target, reverse: &httputil.ReverseProxy{
		Transport: &http.Transport{DialContext: to.dial, Protocols: protocols},
		ErrorLog:  slog.NewLogLogger(logger.Handler(), slog.LevelDebug),
		Rewrite: func(r *httputil.ProxyRequest) {
			u := r.Out.URL
			u.Scheme, u.Host, u.Path, u.RawPath = "http", to.address, target(r.In), ""
			r.SetXForwarded()
		},
	}}
}

func (p *proxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if p.target(r) == "" {
		http.NotFound(w, r)
		return
	}
	// The updates of an open page never end, and would hold up the application's shutdown.
	if server, ok := r.Context().Value(http.ServerContextKey).(*http.Server); ok && r.URL.Query().Has("live") {
		ctx, cancel := context.WithCancel(r.Context())
		defer cancel()
		defer context.AfterFunc(p.untilShutdown(server), cancel)()
		// Without the server in its context, the proxy ends an interrupted response without a panic,
		// which the application's middleware would log.
		r = r.WithContext(context.WithValue(ctx, http.ServerContextKey, nil))
	}
	p.reverse.ServeHTTP(w, r)
}

func (p *proxy) untilShutdown(server *http.Server) context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	known, loaded := p.shutdowns.LoadOrStore(server, ctx)
	if loaded {
		cancel()
	} else {
		server.RegisterOnShutdown(cancel)
	}
	return known.(context.Context)
}
