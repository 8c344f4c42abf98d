package wire

import "net/http"

// Bearer is an HTTP transport that adds a bearer token to each request.
type Bearer struct {
	Token func() string // returns "" to send no token
	By    http.RoundTripper
}

// RoundTrip implements [http.RoundTripper].
func (b *Bearer) RoundTrip(r *http.Request) (*http.Response, error) {
	token := b.Token()
	if token == "" {
		return b.By.RoundTrip(r)
	}
	own := *r // a RoundTripper must not modify the request
	own.Header = r.Header.Clone()
	own.Header.Set("Authorization", "Bearer "+token)
	return b.By.RoundTrip(&own)
}

// CloseIdleConnections closes the idle connections of the underlying transport.
func (b *Bearer) CloseIdleConnections() {
	if c, ok := b.By.(interface{ CloseIdleConnections() }); ok {
		c.CloseIdleConnections()
	}
}
