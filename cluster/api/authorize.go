package api

import (
	"context"
	"net/http"
	"strings"
	"sync"
	"time"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/fsm"
)

// tokenEvery is how often a call that goes on for long shows its token again, as it were.
const tokenEvery = 5 * time.Second

// hearWithin is how long a token that nobody knows may take to arrive, and hearEvery how often it is looked for.
const (
	hearWithin = 2 * time.Second
	hearEvery  = 20 * time.Millisecond
)

// authorized asks for a token where the cluster has any, and gives the call its actor.
func (s *server) authorized(next http.Handler) http.Handler {
	errors := connect.NewErrorWriter()
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if openToStrangers(r, s.cfg.PagesPath) {
			next.ServeHTTP(w, r)
			return
		}
		set, secret, may := s.tokens(), secretOf(r), ruleOf(r, s.cfg.PagesPath)
		asked := set != nil && !s.cfg.IgnoreTokens
		node := isNodeCall(r, set != nil && set.IsNode(secret))
		if said := r.Header.Get(onBehalfHeader); said != "" && !s.isPage(r) && (node || !asked && r.TLS == nil) {
			by, ok := onBehalf(said, set)
			if !ok {
				refuseCall(errors, w, r, codeUnauthenticated, "the token was revoked")
				return
			}
			next.ServeHTTP(w, by.in(r))
			return
		}
		stranger := ""
		if !node && s.cfg.People != nil && s.isPage(r) {
			served, problem := s.cfg.People.Serve(w, r, strings.TrimPrefix(r.URL.Path, s.cfg.PagesPath))
			if problem != nil {
				s.askToSignIn(w, r, http.StatusForbidden, problem.Error())
			}
			if served || problem != nil {
				return
			}
			by, name := s.person(r)
			if by != nil {
				next.ServeHTTP(w, by.in(r))
				return
			}
			if name != "" {
				stranger = name + " has no role in this cluster. An administrator can assign one with --people-roles."
			}
			asked = true // where people sign in, nobody looks at pages as a stranger
		}
		if node || !asked {
			by := s.identityOf(r)
			if set == nil {
				by.secret = secret
			}
			if may.Audit || by.secret != "" || r.Method == http.MethodPost && s.isPage(r) {
				r = (&actor{by: by}).in(r)
			}
			next.ServeHTTP(w, r)
			return
		}
		if s.cfg.PagesPath != "" && r.URL.Path == s.cfg.PagesPath+signInPage {
			s.signIn(w, r, set)
			return
		}
		token, ok := s.find(r.Context(), secret)
		by := s.identityOf(r).with(token)
		no := by.refusal(may, nil)
		switch {
		case !ok && r.Method == http.MethodGet && s.isPage(r):
			s.askToSignIn(w, r, http.StatusUnauthorized, stranger)
		case !ok && secret == "":
			refuseCall(errors, w, r, codeUnauthenticated,
				"authentication required: pass a token with --token, FANFOLD_TOKEN or a context; an admin can create one "+
					"with `fanfold token create`")
		case !ok:
			refuseCall(errors, w, r, codeUnauthenticated, "the token is invalid, revoked or expired: create a new one with `fanfold token create`")
		case no != nil:
			refuseCall(errors, w, r, string(no.Code), no.Message)
		default:
			s.whileHolds(next, w, by.in(r), func() bool {
				now := s.tokens()
				if now == nil {
					return true
				}
				t, ok := now.Find(secret, s.cfg.Now().UnixMilli())
				return ok && t.Name == token.Name && t.CreatedMS == token.CreatedMS
			})
		}
	})
}

// find looks for a token. A node that follows may not have heard of it yet, when it was made a moment ago or the node has just started: only a
// leader says at once that there is none.
func (s *server) find(ctx context.Context, secret string) (token fsm.Token, ok bool) {
	patience := time.NewTimer(hearWithin)
	defer patience.Stop()
	for {
		set := s.tokens()
		if set == nil || secret == "" {
			return token, false
		}
		if token, ok = set.Find(secret, s.cfg.Now().UnixMilli()); ok {
			return token, true
		}
		if _, leading := s.h.Leading(); leading {
			return token, false
		}
		select {
		case <-ctx.Done():
			return token, false
		case <-patience.C:
			return token, false
		case <-time.After(hearEvery):
		}
	}
}

// person is whoever has signed in to the pages; nil: nobody, or somebody of this name who has no role here.
func (s *server) person(r *http.Request) (by *actor, name string) {
	who, ok := s.cfg.People.Who(r)
	if !ok {
		return nil, ""
	}
	rule, ok := s.cfg.People.Rule(who)
	if !ok {
		return nil, who.Name
	}
	return s.identityOf(r).signedIn(who, rule), who.Name
}

func (s *server) isPage(r *http.Request) bool {
	return s.cfg.PagesPath != "" && strings.HasPrefix(r.URL.Path, s.cfg.PagesPath)
}

// tokens are those of the cluster, as this node knows it; nil: none.
func (s *server) tokens() *fsm.Tokens {
	if m := s.h.Machine(); m != nil {
		return m.Tokens()
	}
	return nil
}

// whileHolds ends a call when its token does not hold any more: streams of workers go on for days.
func (s *server) whileHolds(next http.Handler, w http.ResponseWriter, r *http.Request, holds func() bool) {
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	var mu sync.Mutex // guards what follows, and w after the call
	over := false
	var timer *time.Timer
	look := func() {
		mu.Lock()
		defer mu.Unlock()
		switch {
		case over:
		case holds():
			timer.Reset(tokenEvery)
		default:
			cancel()
			_ = http.NewResponseController(w).SetReadDeadline(time.Unix(1, 0))
		}
	}
	mu.Lock()
	timer = time.AfterFunc(tokenEvery, look)
	mu.Unlock()
	defer func() {
		mu.Lock()
		defer mu.Unlock()
		over = true
		timer.Stop()
	}()
	next.ServeHTTP(w, r.WithContext(ctx))
}

// secretOf is what a request shows: programs by a header, browsers by a cookie.
func secretOf(r *http.Request) string {
	if secret, ok := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer "); ok {
		return secret
	}
	if c, err := r.Cookie(tokenCookie); err == nil {
		return c.Value
	}
	return ""
}

const (
	tokenCookie = "fanfold_token"
	signInPage  = "sign-in"
)
