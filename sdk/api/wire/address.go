package wire

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
)

// BaseURL returns the URL under which an address serves the API. The address is host:port, or a URL
// with an optional port and path prefix.
func BaseURL(address string) (string, error) {
	raw := address
	if !strings.Contains(raw, "://") {
		raw = "http://" + raw
	}
	u, err := url.Parse(raw)
	if err != nil {
		return "", fmt.Errorf("address %q: %w", address, err)
	}
	bare := raw != address
	if u.Hostname() == "" || (bare && u.Port() == "") || u.User != nil || u.RawQuery != "" || u.Fragment != "" || (u.Scheme != "http" && u.Scheme != "https") {
		return "", fmt.Errorf("address %q is not host:port or a URL such as https://jobs.example.org/fanfold", address)
	}
	return u.Scheme + "://" + u.Host + strings.TrimRight(u.EscapedPath(), "/"), nil
}

// SecureURL is like [BaseURL] for a client with TLS certificates: the default scheme is https, and
// http is an error.
func SecureURL(address string) (string, error) {
	if !strings.Contains(address, "://") {
		address = "https://" + address
	}
	base, err := BaseURL(address)
	if err == nil && !encrypted(base) {
		return "", fmt.Errorf("address %q does not use TLS, but certificates are set: use https://, or omit the certificates", address)
	}
	return base, err
}

// ForToken returns an address as a client with a token must use it: without a scheme it means TLS,
// except on loopback. A node's rejection would come too late, when the token has crossed the network.
// Host names are not resolved, because DNS may give another answer when the client connects.
func ForToken(address string) string {
	if strings.Contains(address, "://") {
		return address
	}
	u, err := url.Parse("http://" + address)
	if err != nil || u.Port() == "" {
		return address // BaseURL rejects it
	}
	ip, _ := netip.ParseAddr(u.Hostname()) // the zero value for a name
	if ip.IsLoopback() || strings.EqualFold(u.Hostname(), "localhost") {
		return address
	}
	return "https://" + address
}

// ErrNoTLS reports that a node has answered a TLS handshake in clear text. Clients never fall back,
// because anyone on the path could send that answer.
var ErrNoTLS = errors.New("does not use TLS")

// NoTLS returns ErrNoTLS with advice if that is why a request to base has failed, and otherwise nil.
func NoTLS(base string, err error) error {
	_, isNoRecord := errors.AsType[tls.RecordHeaderError](err)
	if !isNoRecord && !errors.Is(err, http.ErrSchemeMismatch) {
		return nil
	}
	host := strings.TrimPrefix(base, "https://")
	return fmt.Errorf("%s %w, which is the default with a token: to send the token in clear text, write http://%s",
		host, ErrNoTLS, host)
}

// Follow returns the URL for the host:port that a node has redirected the client to, or false if
// the client must not use it. Nodes refer to each other without a scheme. If any of the given
// addresses uses https, the client follows only to given addresses, because its requests are
// confidential and may carry credentials.
func Follow(given []string, named string) (string, bool) {
	base, err := BaseURL(named)
	if err != nil {
		return "", false
	}
	if !slices.ContainsFunc(given, encrypted) {
		return base, true
	}
	_, host, _ := strings.Cut(base, "://")
	for _, own := range given {
		if u, err := BaseURL(own); err == nil && strings.HasSuffix(u, "://"+host) {
			return u, true
		}
	}
	return "", false
}

func encrypted(base string) bool { return strings.HasPrefix(base, "https://") }
