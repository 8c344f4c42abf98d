package authz

import (
	"context"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/fanfold/fanfold/cluster/people"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
)

// An Authenticator identifies the caller of each HTTP request. Node and the functions are
// required. No field may change after Wrap.
type Authenticator struct {
	Node         Node
	People       *people.People // single sign-on for the dashboard
	PagesPath    string         // the dashboard's path
	IgnoreTokens bool           // accept callers without a token even if the cluster has tokens
	Now          func() time.Time

	// Public reports whether a request needs no authentication.
	Public func(*http.Request) bool
	// Stream reports whether a request can stay open indefinitely.
	Stream func(*http.Request) bool
	// RuleOf returns the rule that a request must satisfy before it reaches its handler.
	RuleOf func(*http.Request) Rule
	// Certificate returns the name in a request's client certificate, or "".
	Certificate func(*http.Request) string
	// IsNode reports whether a request comes from another node of the cluster.
	IsNode func(r *http.Request, hasNodeSecret bool) bool
	// Reject writes an error response in the protocol of the request.
	Reject func(w http.ResponseWriter, r *http.Request, code, message string)
}

// Node is what an Authenticator needs from its node; see api.Host.
type Node interface {
	Machine() *fsm.Machine
	Leading() (*engine.Engine, bool)
	LeaderAPI() (address string, known bool)
}

// recheckInterval is how often the token of a long-running call is validated again.
const recheckInterval = 5 * time.Second

// A follower waits up to tokenWait for an unknown token to be replicated, and checks every
// TokenPollInterval.
const (
	tokenWait         = 2 * time.Second
	TokenPollInterval = 20 * time.Millisecond
)

// Wrap returns a handler that authenticates each request, checks its role, and passes it to next
// with its Actor in the context. A token is required once the cluster has any.
func (s *Authenticator) Wrap(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if s.Public(r) {
			next.ServeHTTP(w, r)
			return
		}
		set := s.tokens()
		secret := secretOf(r)
		rule := s.RuleOf(r)
		required := set != nil && !s.IgnoreTokens
		node := s.IsNode(r, set != nil && set.IsNode(secret))
		if header := r.Header.Get(OnBehalfHeader); header != "" && !s.isPage(r) && (node || !required && r.TLS == nil) {
			by, ok := parseOnBehalf(header, set)
			if !ok {
				s.Reject(w, r, CodeUnauthenticated, "the token was revoked")
				return
			}
			next.ServeHTTP(w, by.attachTo(r))
			return
		}
		noRole := ""
		if !node && s.People != nil && s.isPage(r) {
			served, problem := s.People.Serve(w, r, strings.TrimPrefix(r.URL.Path, s.PagesPath))
			if problem != nil {
				s.askToSignIn(w, r, http.StatusForbidden, problem.Error())
			}
			if served || problem != nil {
				return
			}
			by, name := s.user(r)
			if by != nil {
				next.ServeHTTP(w, by.attachTo(r))
				return
			}
			if name != "" {
				noRole = name + " has no role in this cluster. An administrator can assign one with --people-roles."
			}
			required = true // with single sign-on, the dashboard always requires authentication
		}
		if node || !required {
			by := s.identityOf(r)
			if set == nil {
				by.secret = secret
			}
			if rule.Audit || by.secret != "" || r.Method == http.MethodPost && s.isPage(r) {
				r = (&Actor{Identity: by}).attachTo(r)
			}
			if node || s.IgnoreTokens || !s.Stream(r) {
				next.ServeHTTP(w, r)
			} else { // the first token ends the stream, and its caller is checked when it reconnects
				s.serveWhileValid(next, w, r, func() bool { return s.tokens() == nil })
			}
			return
		}
		if s.PagesPath != "" && r.URL.Path == s.PagesPath+signInPage {
			s.signIn(w, r, set)
			return
		}
		token, ok := s.findToken(r.Context(), secret)
		by := s.identityOf(r).withToken(token)
		denied := by.Check(rule, nil)
		switch {
		case !ok && r.Method == http.MethodGet && s.isPage(r):
			s.askToSignIn(w, r, http.StatusUnauthorized, noRole)
		case !ok && secret == "":
			s.Reject(w, r, CodeUnauthenticated,
				"authentication required: pass a token with --token, FANFOLD_TOKEN or a context; an admin can create one "+
					"with `fanfold token create`")
		case !ok && s.mayLackTokens():
			s.Reject(w, r, "NO_LEADER", "this node does not know the token, and has no leader to tell it about new ones: try again, or use another node")
		case !ok:
			s.Reject(w, r, CodeUnauthenticated,
				"the token is invalid, revoked or expired: create a new one with `fanfold token create`")
		case denied != nil:
			s.Reject(w, r, string(denied.Code), denied.Message)
		default:
			s.serveWhileValid(next, w, by.attachTo(r), func() bool {
				now := s.tokens()
				if now == nil {
					return true
				}
				t, ok := now.Find(secret, s.Now().UnixMilli())
				return ok && t.Name == token.Name && t.CreatedMS == token.CreatedMS
			})
		}
	})
}

// findToken looks up a token by its secret. A follower may not have applied a new token yet, or may
// have just started, so it waits a moment. Only the leader rejects an unknown token at once.
func (s *Authenticator) findToken(ctx context.Context, secret string) (token fsm.Token, ok bool) {
	deadline := time.NewTimer(tokenWait)
	defer deadline.Stop()
	for {
		set := s.tokens()
		if set == nil || secret == "" {
			return token, false
		}
		if token, ok = set.Find(secret, s.Now().UnixMilli()); ok {
			return token, true
		}
		if _, leading := s.Node.Leading(); leading {
			return token, false
		}
		select {
		case <-ctx.Done():
			return token, false
		case <-deadline.C:
			return token, false
		case <-time.After(TokenPollInterval):
		}
	}
}

// mayLackTokens reports whether this node may have missed the creation of a token.
func (s *Authenticator) mayLackTokens() bool {
	if _, leading := s.Node.Leading(); leading {
		return false
	}
	_, known := s.Node.LeaderAPI()
	return !known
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

func (s *Authenticator) isPage(r *http.Request) bool {
	return s.PagesPath != "" && strings.HasPrefix(r.URL.Path, s.PagesPath)
}

// tokens returns the cluster's tokens as this node knows them, or nil if there are none.
func (s *Authenticator) tokens() *fsm.Tokens {
	if m := s.Node.Machine(); m != nil {
		return m.Tokens()
	}
	return nil
}

// serveWhileValid serves a request, and cancels it when its token stops being valid. Worker streams
// can last for days.
func (s *Authenticator) serveWhileValid(next http.Handler, w http.ResponseWriter, r *http.Request, valid func() bool) {
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	var mu sync.Mutex // guards over and timer, and keeps check from using w after the call
	over := false
	var timer *time.Timer
	check := func() {
		mu.Lock()
		defer mu.Unlock()
		switch {
		case over:
		case valid():
			timer.Reset(recheckInterval)
		default:
			cancel()
			_ = http.NewResponseController(w).SetReadDeadline(time.Unix(1, 0))
		}
	}
	mu.Lock()
	timer = time.AfterFunc(recheckInterval, check)
	mu.Unlock()
	defer func() {
		mu.Lock()
		defer mu.Unlock()
		over = true
		timer.Stop()
	}()
	next.ServeHTTP(w, r.WithContext(ctx))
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
