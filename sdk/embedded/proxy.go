package embedded

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httputil"
	"net/url"

	"github.com/fanfold/fanfold/sdk/internal/httpshutdown"
)

// proxy is a reverse proxy for some of the node's paths. It passes on nothing else, so mounting it
// does not expose the API, backups or profiles.
type proxy struct {
	target  func(*http.Request) string // returns the path on the node, or "" if there is none
	reverse *httputil.ReverseProxy
}

// newProxy returns a proxy whose transport chooses the node.
func newProxy(transport http.RoundTripper, logger *slog.Logger, target func(*http.Request) string) *proxy {
	return &proxy{target: target, reverse: &httputil.ReverseProxy{
		Transport: transport,
		ErrorLog:  slog.NewLogLogger(logger.Handler(), slog.LevelDebug),
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL = &url.URL{Scheme: "http", Host: noAddress, Path: target(r.In), RawQuery: r.Out.URL.RawQuery}
			r.SetXForwarded()
			// A load balancer may have ended TLS. A client that forges this only restricts its own cookies.
			if r.In.Header.Get("X-Forwarded-Proto") == "https" {
				r.Out.Header.Set("X-Forwarded-Proto", "https")
			}
			preferSignIn(r.Out)
		},
		ModifyResponse: secureCookies,
		ErrorHandler: func(w http.ResponseWriter, r *http.Request, err error) {
			logger.Debug("a visitor's request has failed", "error", err)
			explainFailure(w, r, err)
		},
	}}
}

// explainFailure tells a visitor what to do. It does not reveal the nodes' addresses.
func explainFailure(w http.ResponseWriter, r *http.Request, err error) {
	const unavailable = "The service is temporarily unavailable. Nothing was changed. Please try again in a moment."
	switch {
	case errors.Is(err, errNeedsCertificate):
		http.Error(w, err.Error(), http.StatusForbidden)
	case errors.Is(err, errNoNode):
		http.Error(w, unavailable, http.StatusServiceUnavailable)
	case isRead(r):
		http.Error(w, unavailable, http.StatusBadGateway)
	default:
		http.Error(w, "The connection was lost, and your request may or may not have taken effect. "+
			"Go back and reload the page before you repeat it.", http.StatusBadGateway)
	}
}

func (p *proxy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if p.target(r) == "" {
		http.NotFound(w, r)
		return
	}
	if r.URL.Query().Has("live") { // the updates of an open page never end
		ctx, cancel := httpshutdown.Context(r)
		defer cancel()
		// Without the server in its context, the proxy ends an interrupted response without a panic,
		// which the application's middleware would log.
		r = r.WithContext(context.WithValue(ctx, http.ServerContextKey, nil))
	}
	p.reverse.ServeHTTP(w, r)
}
