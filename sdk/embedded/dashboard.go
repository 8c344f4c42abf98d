package embedded

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httputil"
	"path"
	"strings"
	"sync"

	pages "github.com/fanfold/fanfold/cluster/dashboard"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

// dashboard is a reverse proxy for the node's pages and approval links. It passes on nothing else, so
// mounting it does not expose the API, backups or profiles.
type dashboard struct {
	proxy     *httputil.ReverseProxy
	shutdowns sync.Map // *http.Server to a context that ends with its Shutdown
}

func newDashboard(to *network, logger *slog.Logger) *dashboard {
	protocols := new(http.Protocols)
	protocols.SetUnencryptedHTTP2(true) // its flow control limits what a connection in memory buffers
	return &dashboard{proxy: &httputil.ReverseProxy{
		Transport: &http.Transport{DialContext: to.dial, Protocols: protocols},
		ErrorLog:  slog.NewLogLogger(logger.Handler(), slog.LevelDebug),
		Rewrite: func(r *httputil.ProxyRequest) {
			u := r.Out.URL
			u.Scheme, u.Host, u.Path, u.RawPath = "http", to.address, pathOnNode(u.Path), ""
			r.SetXForwarded()
		},
	}}
}

// pathOnNode removes the prefix under which the application has mounted the dashboard, which some
// routers strip and others do not. It returns "" for a path that is not the dashboard's.
func pathOnNode(mounted string) string {
	clean := path.Clean("/" + mounted)
	if mounted == "" || strings.HasSuffix(mounted, "/") {
		if strings.HasSuffix(clean+"/", pages.Path) {
			return pages.Path
		}
		return "/"
	}
	if at := max(strings.LastIndex(clean, pages.Path), strings.LastIndex(clean, wire.AnswerPath)); at >= 0 {
		return clean[at:]
	}
	return ""
}

func (d *dashboard) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if pathOnNode(r.URL.Path) == "" {
		http.NotFound(w, r)
		return
	}
	// The updates of an open page never end, and would hold up the application's shutdown.
	if server, ok := r.Context().Value(http.ServerContextKey).(*http.Server); ok && r.URL.Query().Has("live") {
		ctx, cancel := context.WithCancel(r.Context())
		defer cancel()
		defer context.AfterFunc(d.untilShutdown(server), cancel)()
		// Without the server in its context, the proxy ends an interrupted response without a panic,
		// which the application's middleware would log.
		r = r.WithContext(context.WithValue(ctx, http.ServerContextKey, nil))
	}
	d.proxy.ServeHTTP(w, r)
}

func (d *dashboard) untilShutdown(server *http.Server) context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	known, loaded := d.shutdowns.LoadOrStore(server, ctx)
	if loaded {
		cancel()
	} else {
		server.RegisterOnShutdown(cancel)
	}
	return known.(context.Context)
}
