package embedded

import (
	"net/http"
	"strings"
)

// browserHeaders are those that the pages need, or that the proxy has set.
var browserHeaders = []string{
	"Accept", "Accept-Encoding", "Accept-Language", "Content-Type", "If-Modified-Since", "If-None-Match",
	"Origin", "Referer", "Sec-Fetch-Site", "User-Agent", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto",
}

// visitorHeaders returns the headers of a request that may leave the process.
//
// The application's own cookies and passwords are not for the cluster. A node may trust any header
// from the application's address to name a user (--people-proxy). And with Idempotency-Key,
// net/http would repeat a POST. So only what is known to be needed passes.
func visitorHeaders(r *http.Request) http.Header {
	out := &http.Request{Header: http.Header{}}
	for _, name := range browserHeaders {
		if values, ok := r.Header[name]; ok {
			out.Header[name] = values
		}
	}
	if hasFanfoldToken(r) {
		out.Header.Set("Authorization", r.Header.Get("Authorization"))
	}
	for _, cookie := range r.Cookies() {
		if strings.HasPrefix(cookie.Name, "fanfold_") || strings.HasPrefix(cookie.Name, "fanfold-") {
			out.AddCookie(cookie)
		}
	}
	return out.Header
}

// hasFanfoldToken tells a secret of wire.NewSecret from a credential of the application's login.
func hasFanfoldToken(r *http.Request) bool {
	return strings.HasPrefix(r.Header.Get("Authorization"), "Bearer ff_")
}

// preferSignIn keeps a bearer token of the application's login from hiding the token with which the
// visitor has signed in to the dashboard: a node reads the cookie only if there is no such header.
func preferSignIn(r *http.Request) {
	if _, err := r.Cookie("fanfold_token"); err == nil && !hasFanfoldToken(r) {
		r.Header.Del("Authorization")
	}
}

// secureCookies restricts a node's cookies to HTTPS if the visitor uses it. The node sees only its
// own connection.
func secureCookies(res *http.Response) error {
	if res.Request.Header.Get("X-Forwarded-Proto") != "https" {
		return nil
	}
	cookies := res.Cookies()
	res.Header.Del("Set-Cookie")
	for _, cookie := range cookies {
		cookie.Secure = true
		res.Header.Add("Set-Cookie", cookie.String())
	}
	return nil
}
