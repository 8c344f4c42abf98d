package authz

import (
	"encoding/json"
	"net/http"

	"github.com/fanfold/fanfold/dag/subcode"
	"github.com/fanfold/fanfold/fsm"
)

// ForwardedHeader marks a call that a follower has forwarded. A call is forwarded only once, so
// that it cannot loop between two nodes that each take the other for the leader.
const ForwardedHeader = "X-Fanfold-Forwarded"

// forwardedUnchecked is the value of ForwardedHeader with which a node says that it has not checked
// the caller, and that the token in the request, if any, is the caller's.
const forwardedUnchecked = "unchecked"

// OnBehalfHeader carries the Identity of a forwarded call. The leader authorizes and audits the
// call as that caller.
const OnBehalfHeader = "X-Fanfold-On-Behalf"

// String encodes the identity for OnBehalfHeader.
func (who Identity) String() string {
	text, _ := json.Marshal(who) // cannot fail for these field types
	return string(text)
}

// MarkForwarded adds the headers that tell another node that a request is forwarded, and on whose
// behalf. Vouching for the caller takes the node secret, unless the cluster is closed.
func (s *Authenticator) MarkForwarded(a *Actor, h http.Header) {
	if a != anyone {
		h.Set(OnBehalfHeader, a.Identity.String())
	}
	checked := a.basis == byRole || a.basis == exempt
	if s.Closed && checked { // this node's certificate vouches
		h.Set(ForwardedHeader, "1")
		h.Del("Authorization")
		return
	}
	if set := s.tokens(); set != nil && checked {
		h.Set(ForwardedHeader, "1")
		h.Set("Authorization", "Bearer "+set.NodeSecret())
		return
	}
	h.Set(ForwardedHeader, forwardedUnchecked)
	if a.secret != "" {
		h.Set("Authorization", "Bearer "+a.secret)
	}
}

// fromNode authenticates a request that is marked as forwarded. node reports whether its sender has
// proved to be a node.
//
// A certificate proves only that. To vouch for a caller, the sender must also present the node
// secret, which it has exactly if it holds the tokens.
func (s *Authenticator) fromNode(q request, set *fsm.Tokens, node bool) admission {
	required := set != nil && !s.IgnoreTokens
	marked := q.Header.Get(ForwardedHeader) == forwardedUnchecked
	vouched := node && isNodeSecret(set, q.secret) && !marked
	// Without TLS and tokens, nothing tells a node from a client, and nothing needs to.
	trusted := node || (!required && q.TLS == nil)
	if !trusted && !required {
		return s.fromClient(q, set)
	}
	who := s.identityOf(q.Request)
	if trusted {
		var ok bool
		if who, ok = onBehalfOf(q.Request); !ok {
			return s.reject(q, CodeUnauthenticated, "the forwarded call has a malformed caller")
		}
	}
	switch {
	case s.isRemovedNode(who):
		return s.rejectCredentials(q, subcode.NodeRemoved,
			"client certificate rejected: its node was removed from the cluster")
	case !required || vouched:
		return s.asIdentity(q, who, set)
	case !marked && q.secret != "": // an outdated node secret
		s.Reject(q.w, q.Request, errSenderBehind)
		return admission{}
	}
	return s.byToken(q, set, Identity{Certificate: who.Certificate, From: who.From}, "")
}

var errSenderBehind = &fsm.Refusal{
	Code: codeNoLeader, RetryAfterMS: retryMS,
	Message: "the node that forwarded this call does not have the cluster's current tokens: " +
		"try again, or use another node",
}

// onBehalfOf decodes OnBehalfHeader. Nodes omit it for a caller that has no name.
func onBehalfOf(r *http.Request) (who Identity, ok bool) {
	header := r.Header.Get(OnBehalfHeader)
	return who, header == "" || json.Unmarshal([]byte(header), &who) == nil
}

// isRemovedNode reports whether a forwarded call comes from the certificate of a removed node. Its
// sender may have missed the removal.
func (s *Authenticator) isRemovedNode(who Identity) bool {
	return who.Node != "" && s.IsRemoved(who.Node)
}

// asIdentity admits the caller that another node has named. The sender may have missed a
// revocation, so the token is looked up again.
func (s *Authenticator) asIdentity(q request, who Identity, set *fsm.Tokens) admission {
	switch {
	case who.Person != "":
		return admission{actor: who.person()}
	case set == nil && !s.IgnoreTokens:
		return s.untilFirstToken(q, &Actor{Identity: who, basis: unchecked})
	case set == nil || who.Token == "":
		return admission{actor: &Actor{Identity: who, basis: exempt}}
	}
	token, ok := s.tokenOf(who, set)
	if !ok {
		return s.rejectCredentials(q, subcode.TokenRequired, "the token was revoked or has expired")
	}
	actor := who.withToken(token)
	return admission{actor: actor, valid: func() bool { return s.stillHolds(actor) }}
}
