package authz

import (
	"github.com/fanfold/fanfold/dag/subcode"
	"github.com/fanfold/fanfold/fsm"
)

// authenticateClosed finds the caller of a request to a node that has the cluster's secret.
//
// Other nodes admit everyone while the cluster has no tokens, and so have to find out whether it has
// any. Here, a state without tokens only means that no token is valid. Valid certificates come only
// from the secret, so a caller that presents one needs no token.
func (s *Authenticator) authenticateClosed(q request) admission {
	set := s.tokens()
	forwarded := q.Header.Get(ForwardedHeader) != ""
	switch {
	case forwarded && s.IsNode(q.Request, false):
		return s.fromClosedNode(q, set)
	case s.Certificate(q.Request) != "":
		return s.withoutToken(q, exempt)
	case s.People != nil && s.isPage(q.Request):
		return s.bySingleSignOn(q, set)
	case q.secret == "" && s.WhyRejected(q.Request) != "" && !s.isPage(q.Request):
		return s.rejectCredentials(q, subcode.TokenRequired, "client certificate rejected: "+s.WhyRejected(q.Request))
	}
	return s.byToken(q, set, s.identityOf(q.Request), "")
}

// fromClosedNode admits the caller that another node has checked. That node may have missed a
// revocation, so a token is looked up again.
func (s *Authenticator) fromClosedNode(q request, set *fsm.Tokens) admission {
	who, ok := onBehalfOf(q.Request)
	switch {
	case !ok || q.Header.Get(ForwardedHeader) == forwardedUnchecked:
		return s.reject(q, CodeUnauthenticated, "the forwarded call has no checked caller")
	case s.isRemovedNode(who):
		return s.rejectCredentials(q, subcode.NodeRemoved,
			"client certificate rejected: its node was removed from the cluster")
	case who.Person != "":
		return admission{actor: who.person()}
	case who.Token == "":
		return admission{actor: &Actor{Identity: who, basis: exempt}}
	case set == nil && s.mayLackTokens():
		s.Reject(q.w, q.Request, ErrMissedTokens)
		return admission{}
	case set == nil:
		return s.rejectCredentials(q, subcode.TokenRequired, "the token was revoked or has expired")
	}
	return s.asIdentity(q, who, set)
}
