package embedded

import (
	"net/http"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/api/wire"
	"github.com/fanfold/fanfold/sdk/internal/private"
)

// actAsOwner makes a client that has no token present the node's cluster.Config.OwnerSecret. The
// application holds the node's directory, so a token could not keep it from anything, and the first
// one would otherwise stop its workers.
func actAsOwner(client *sdk.Client, secret string) {
	h := private.Of(client).HTTPClient()
	h.Transport = ownerTransport{&wire.Bearer{Token: func() string { return secret }, By: h.Transport}}
}

// ownerTransport adds the owner's secret only to a request without credentials. A token that an
// interceptor has added must keep its role, its scope and its name in the audit log.
type ownerTransport struct{ *wire.Bearer }

func (t ownerTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Header.Get("Authorization") != "" {
		return t.By.RoundTrip(r)
	}
	return t.Bearer.RoundTrip(r)
}
