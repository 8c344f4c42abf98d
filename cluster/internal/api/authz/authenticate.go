package authz

import (
	"cmp"
	"context"
	"crypto/subtle"
	"net/http"
	"strings"
	"time"

	"github.com/fanfold/fanfold/cluster/internal/sso"
	"github.com/fanfold/fanfold/dag/subcode"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
)

// An Authenticator identifies the caller of each HTTP request. Node and the functions are
// required. No field may change after Wrap.
type Authenticator struct {
	Node         Node
	People       *sso.Config // single sign-on for the dashboard
	PagesPath    string      // the dashboard's path
	IgnoreTokens bool        // accept callers without a token even if the cluster has tokens
	Closed       bool        // the node has the cluster's secret; see authenticateClosed
	OwnerSecret  string      // admits the application that embeds the node; "" if there is none
	Now          func() time.Time

	// TokensNoted reports whether the cluster is known to have tokens. It matters only
	// while this node's state has none.
	TokensNoted func() bool
	// Tokenless is api.Config.UntilFirstToken. It may be nil.
	Tokenless context.Context
	// Public reports whether a request needs no authentication.
	Public func(*http.Request) bool
	// Stream reports whether a request can stay open indefinitely.
	Stream func(*http.Request) bool
	// RuleOf returns the rule that a request must satisfy before it reaches its handler.
	RuleOf func(*http.Request) Rule
	// Certificate returns the name in a request's client certificate, or "".
	Certificate func(*http.Request) string
	// WhyRejected returns what is wrong with a request's client certificate, or "".
	WhyRejected func(*http.Request) string
	// NeedsToken reports whether a request needs a token even if the cluster has none.
	NeedsToken func(*http.Request) bool
	// IsNode reports whether a request comes from another node of the cluster.
	IsNode func(r *http.Request, hasNodeSecret bool) bool
	// IsRemoved reports whether a node was removed from the cluster.
	IsRemoved func(id string) bool
	// Reject writes an error response in the protocol of the request.
	Reject func(w http.ResponseWriter, r *http.Request, why *fsm.Refusal)
}

// Node is what an Authenticator needs from its node; see api.Host.
type Node interface {
	Machine() *fsm.Machine
	Leading() (*engine.Engine, bool)
	LeaderAPI() (address string, known bool)
	Unready() string
}

// request is an HTTP request that is being authenticated.
type request struct {
	*http.Request
	w      http.ResponseWriter
	rule   Rule
	secret string // the token that it presents, or ""
}

// admission is the result of authentication. The zero value means that a response has been written.
type admission struct {
	actor *Actor
	// valid reports whether the caller would still be admitted. It is nil if that cannot change
	// during the request.
	valid func() bool
	// assured, unless nil, is done as soon as valid may return false.
	assured context.Context
}

// Wrap returns a handler that authenticates each request, checks its role, and passes it to next
// with its Actor in the context. Only public paths reach next without one.
func (s *Authenticator) Wrap(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if s.Public(r) {
			next.ServeHTTP(w, r)
			return
		}
		if s.isPage(r) && r.URL.Path == s.PagesPath+signOutPage {
			signOut(w)
			return
		}
		q := request{Request: r, w: w, rule: s.RuleOf(r), secret: secretOf(r)}
		in := s.authenticate(q)
		if in.actor == nil {
			return
		}
		if denied := in.actor.Check(q.rule, nil); denied != nil {
			s.Reject(w, r, denied)
			return
		}
		r = in.actor.attachTo(r)
		if in.valid == nil {
			next.ServeHTTP(w, r)
			return
		}
		serveWhileValid(next, w, r, in)
	})
}

// authenticate finds the caller of a request.
func (s *Authenticator) authenticate(q request) admission {
	if s.isOwner(q.secret) {
		return s.withoutToken(q, exempt)
	}
	if s.Closed {
		return s.authenticateClosed(q)
	}
	set, known := s.awaitTokens(q)
	node := s.IsNode(q.Request, isNodeSecret(set, q.secret))
	forwarded := q.Header.Get(ForwardedHeader) != ""
	switch {
	case node && !forwarded:
		return s.withoutToken(q, exempt)
	case !known && !s.IgnoreTokens:
		return admission{actor: &Actor{basis: statusOnly}}
	case s.People != nil && s.isPage(q.Request):
		return s.bySingleSignOn(q, set)
	case s.NeedsToken(q.Request):
		return s.byToken(q, set, s.identityOf(q.Request), "")
	case forwarded && !s.isPage(q.Request):
		return s.fromNode(q, set, node)
	}
	return s.fromClient(q, set)
}

// fromClient authenticates a request that no other node has checked.
func (s *Authenticator) fromClient(q request, set *fsm.Tokens) admission {
	switch {
	case s.IgnoreTokens:
		return s.withoutToken(q, exempt)
	case set == nil:
		return s.withoutToken(q, unchecked)
	}
	return s.byToken(q, set, s.identityOf(q.Request), "")
}

// withoutToken admits a caller on a basis that needs no token. The caller is named only where the
// audit log may need it. Elsewhere a certificate's name would replace the sender that an application
// gives in a signal.
func (s *Authenticator) withoutToken(q request, on basis) admission {
	var who Identity
	passesOn := q.secret != "" && !s.isOwner(q.secret) && s.tokens() == nil
	named := q.rule.Audit || passesOn || (q.Method == http.MethodPost && s.isPage(q.Request))
	if named {
		who = s.identityOf(q.Request)
	}
	if s.IsNode(q.Request, false) {
		who.Node = s.Certificate(q.Request)
	}
	if on == unchecked && !named && who.Node == "" {
		return s.untilFirstToken(q, anyone)
	}
	actor := &Actor{Identity: who, basis: on}
	if passesOn {
		actor.secret = q.secret
	}
	if on == unchecked {
		return s.untilFirstToken(q, actor)
	}
	return admission{actor: actor}
}

// untilFirstToken admits an unchecked actor. The first token ends its stream, and it is checked
// when it reconnects.
func (s *Authenticator) untilFirstToken(q request, actor *Actor) admission {
	if !s.Stream(q.Request) {
		return admission{actor: actor}
	}
	return admission{actor: actor, valid: s.hasNoTokens, assured: s.Tokenless}
}

// byToken admits the holder of a token. problem is shown above the sign-in form, if that is needed.
func (s *Authenticator) byToken(q request, set *fsm.Tokens, who Identity, problem string) admission {
	if s.PagesPath != "" && q.URL.Path == s.PagesPath+signInPage {
		s.signIn(q.w, q.Request, set)
		return admission{}
	}
	token, ok := s.findToken(q.Context(), q.secret)
	switch {
	case ok:
		actor := who.withToken(token)
		return admission{actor: actor, valid: func() bool { return s.stillHolds(actor) }}
	case s.isPage(q.Request):
		s.askToSignIn(q.w, q.Request, http.StatusUnauthorized, cmp.Or(problem, whySignIn(q)))
		return admission{}
	case q.secret == "" && set == nil && s.OwnerSecret != "":
		return s.rejectCredentials(q, subcode.TokenRequired,
			"authentication required: this embedded node listens on the network, so its application must create "+
				"a token for you with Client.CreateToken, or set embedded.Config.Insecure")
	case q.secret == "":
		return s.rejectCredentials(q, subcode.TokenRequired,
			"authentication required: pass a token with --token, FANFOLD_TOKEN "+
				"or a context; an admin can create one with `fanfold token create`")
	case s.Closed && s.mayLackTokens():
		return s.reject(q, codeNoLeader, "this node does not know the token, but may be behind: "+
			"try again, or use another node")
	case s.mayLackTokens():
		return s.reject(q, codeNoLeader, "this node does not know the token, and has no leader to tell it about "+
			"new ones: try again, or use another node")
	}
	return s.rejectCredentials(q, subcode.TokenRequired,
		"the token is invalid, revoked or expired: create a new one with `fanfold token create`")
}

// bySingleSignOn authenticates a request for a page. With single sign-on, the dashboard always
// requires authentication, and a user who has not signed in is asked for a token.
func (s *Authenticator) bySingleSignOn(q request, set *fsm.Tokens) admission {
	served, problem := s.People.Serve(q.w, q.Request, strings.TrimPrefix(q.URL.Path, s.PagesPath))
	if problem != nil {
		s.askToSignIn(q.w, q.Request, http.StatusForbidden, problem.Error())
	}
	if served || problem != nil {
		return admission{}
	}
	actor, name := s.user(q.Request)
	if actor != nil {
		return admission{actor: actor, valid: func() bool {
			now, _ := s.user(q.Request)
			return now != nil
		}}
	}
	noRole := ""
	if name != "" {
		noRole = name + " has no role in this cluster. An administrator can assign one with --people-roles."
	}
	return s.byToken(q, set, s.identityOf(q.Request), noRole)
}

// user returns the dashboard user who has signed in. by is nil if nobody has, or if the user with
// this name has no role.
func (s *Authenticator) user(r *http.Request) (by *Actor, name string) {
	who, ok := s.People.Who(r)
	if !ok {
		return nil, ""
	}
	rule, ok := s.People.Rule(who)
	if !ok {
		return nil, who.Name
	}
	return s.identityOf(r).signedIn(who, rule), who.Name
}

func (s *Authenticator) reject(q request, code fsm.Code, message string) admission {
	s.Reject(q.w, q.Request, &fsm.Refusal{Code: code, Message: message})
	return admission{}
}

// rejectCredentials rejects a request as UNAUTHENTICATED, with the subcode why.
func (s *Authenticator) rejectCredentials(q request, why, message string) admission {
	s.Reject(q.w, q.Request, &fsm.Refusal{Code: CodeUnauthenticated, Subcode: why, Message: message})
	return admission{}
}

func (s *Authenticator) isOwner(secret string) bool {
	return s.OwnerSecret != "" && subtle.ConstantTimeCompare([]byte(secret), []byte(s.OwnerSecret)) == 1
}

func (s *Authenticator) isPage(r *http.Request) bool {
	return s.PagesPath != "" && strings.HasPrefix(r.URL.Path, s.PagesPath)
}

// secretOf returns the token of a request: a bearer token from an application, or a cookie from a
// browser.
func secretOf(r *http.Request) string {
	if secret, ok := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer "); ok {
		return secret
	}
	if c, err := r.Cookie(TokenCookie); err == nil {
		return c.Value
	}
	return ""
}

func (s *Authenticator) identityOf(r *http.Request) Identity {
	return Identity{Certificate: s.Certificate(r), From: s.People.From(r)}
}
