package api

import (
	"cmp"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
)

// withBrowserHosts protects a node on a loopback address from DNS rebinding: a web page whose own
// host name has been pointed at 127.0.0.1 passes the browser's same-origin checks.
//
// The page cannot change the Host header, which has its name and the port that the browser has
// connected to. If that is not this node's port, the request has come through a proxy, which
// decides what names it serves. Headers such as X-Forwarded-For prove nothing: a page can set them.
func (s *server) withBrowserHosts(next http.Handler) http.Handler {
	advertised := &url.URL{Host: s.cfg.Address}
	machine, _ := os.Hostname()
	allowed := slices.Concat(s.cfg.BrowserHosts, []string{"localhost", advertised.Hostname(), machine})
	isOwn := func(name string) bool {
		name = strings.ToLower(strings.TrimSuffix(name, "."))
		_, err := netip.ParseAddr(name)
		return err == nil || strings.HasSuffix(name, ".localhost") ||
			slices.ContainsFunc(allowed, func(other string) bool { return strings.EqualFold(other, name) })
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		local, _ := r.Context().Value(http.LocalAddrContextKey).(*net.TCPAddr)
		if local != nil && local.IP.IsLoopback() && isBrowser(r.Header) && s.checksBrowserHost(r) {
			asked := &url.URL{Host: r.Host}
			port := cmp.Or(asked.Port(), "80")
			if direct := port == strconv.Itoa(local.Port) || port == advertised.Port(); direct && !isOwn(asked.Hostname()) {
				http.Error(w, fmt.Sprintf("this node does not serve browsers under the name %.255q: use localhost, "+
					"or allow the name with --browser-hosts", asked.Hostname()), http.StatusForbidden)
				return
			}
		}
		next.ServeHTTP(w, r)
	})
}

// checksBrowserHost reports whether a request is subject to the check. By default, a node that requires
// credentials keeps its aliases, because a page under a foreign name has none.
func (s *server) checksBrowserHost(r *http.Request) bool {
	return len(s.cfg.BrowserHosts) > 0 || (r.TLS == nil && !s.requiresTokens())
}

// isBrowser reports whether a request has a header that browsers add. Only Origin is certain, and
// accompanies every request that can change something. Over plain HTTP, a GET has no
// Sec-Fetch-Site.
func isBrowser(h http.Header) bool {
	agent, language := h.Get("User-Agent"), h.Get("Accept-Language")
	return h.Get("Origin") != "" || h.Get("Sec-Fetch-Site") != "" ||
		(language != "" && language != "*") || // Node.js sends *
		(strings.HasPrefix(agent, "Mozilla/") && !strings.Contains(agent, "PowerShell"))
}
