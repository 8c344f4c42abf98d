package api

import (
	"net/http/httptest"
	"testing"

	"github.com/fanfold/fanfold/sdk/api/wire/certs"
)

// A removed node keeps the nodes' shared secret, and could present it with another certificate or none.
func TestIsNodeCall_OverTLSTheSecretIsNotEnough(t *testing.T) {
	plain := httptest.NewRequest("GET", "/metrics", nil)
	if !isNodeCall(plain, true) || isNodeCall(plain, false) {
		t.Error("without TLS, the secret must decide")
	}
	for _, who := range []certs.Identity{{}, {Role: certs.Client, Name: "alice"}, {Role: certs.Node, Name: "n1"}} {
		r := plain.WithContext(Connected(plain.Context(), Caller{Identity: who}))
		if got := isNodeCall(r, true); got != (who.Role == certs.Node) {
			t.Errorf("%v with the secret: %t", who, got)
		}
	}
}
