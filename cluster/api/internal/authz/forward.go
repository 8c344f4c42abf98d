package authz

import (
	"context"
	"encoding/json"
	"net/http"

	"github.com/fanfold/fanfold/fsm"
)

// ForwardedHeader marks a call that a follower has forwarded. A call is forwarded only once, so
// that it cannot loop between two nodes that each take the other for the leader.
const ForwardedHeader = "X-Fanfold-Forwarded"

// OnBehalfHeader carries the Identity of a forwarded call. The leader authorizes and audits the
// call as that caller.
const OnBehalfHeader = "X-Fanfold-On-Behalf"

// String encodes the identity for OnBehalfHeader.
func (who Identity) String() string {
	text, _ := json.Marshal(who) // cannot fail for these field types
	return string(text)
}

// parseOnBehalf decodes OnBehalfHeader. ok is false if the header is malformed or its token no
// longer exists.
func parseOnBehalf(header string, set *fsm.Tokens) (a *Actor, ok bool) {
	var who Identity
	if json.Unmarshal([]byte(header), &who) != nil {
		return nil, false
	}
	if who.Person != "" {
		return who.person(), true
	}
	if who.Token == "" {
		return &Actor{Identity: who}, true
	}
	if set == nil { // the last token was revoked, so authentication is off
		return &Actor{Identity: who}, true
	}
	token, ok := set.Named(who.Token)
	return who.withToken(token), ok
}

// MarkForwarded adds the headers that tell another node that a request is forwarded, and on whose
// behalf.
func MarkForwarded(ctx context.Context, h http.Header) {
	h.Set(ForwardedHeader, "1")
	if a := FromContext(ctx); a != nil {
		h.Set(OnBehalfHeader, a.Identity.String())
		if a.Identity.secret != "" {
			h.Set("Authorization", "Bearer "+a.Identity.secret)
		}
	}
}
