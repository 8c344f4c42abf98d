// Package sso implements single sign-on (SSO) for the dashboard. Users are
// authenticated by a trusted reverse proxy (Proxy) or by an OpenID Connect provider (Provider).
// Rules, configured on each node, map their names and groups to roles.
package sso

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/fsm"
)

// Person is an authenticated user.
type Person struct {
	Name   string   `json:"name"`
	Groups []string `json:"groups,omitempty"`
	// NoDomain says that the domain in Name is unverified, so no domain rule matches.
	NoDomain bool `json:"no_domain,omitempty"`
}

// Rule grants a role to a user, a group or a domain.
type Rule struct {
	Who        string // user:NAME, group:NAME, domain:NAME or *; a bare name is a user if it has an @, else a group
	Role       fsm.Role
	Namespaces []string // the role's scope; empty means all namespaces
}

// ParseRule parses WHO=ROLE or WHO=ROLE:NAMESPACE+NAMESPACE.
func ParseRule(text string) (r Rule, err error) {
	who, grant, found := strings.CutLast(text, "=")
	if !found || who == "" {
		return r, fmt.Errorf("invalid rule %q: expected WHO=ROLE or WHO=ROLE:NAMESPACE+NAMESPACE, where WHO is user:NAME, group:NAME, domain:NAME or *", text)
	}
	role, namespaces, scoped := strings.Cut(grant, ":")
	r.Who = who
	if err := checkSubject(r.Who); err != nil {
		return r, fmt.Errorf("%q: %w", text, err)
	}
	var ok bool
	if r.Role, ok = fsm.ParseRole(role); !ok || r.Role == fsm.RoleWork || r.Role >= fsm.RoleBackup {
		return r, fmt.Errorf("%q: a user's role must be read, submit, operate or admin, not %q", text, role)
	}
	if !scoped {
		return r, nil
	}
	r.Namespaces = strings.Split(namespaces, "+")
	if slices.Contains(r.Namespaces, "") {
		return r, fmt.Errorf("%q: a namespace name is empty", text)
	}
	if r.Role == fsm.RoleAdmin {
		return r, fmt.Errorf("%q: the admin role cannot be scoped to namespaces", text)
	}
	return r, nil
}

// Config configures how users are authenticated, and which roles they get.
type Config struct {
	Rules    []Rule
	Proxy    *Proxy    // nil disables authentication by a proxy
	Provider *Provider // nil disables OpenID Connect
}

// Who returns the user who made a request. ok is false if the request is not authenticated.
func (p *Config) Who(r *http.Request) (who Person, ok bool) {
	if p.Proxy != nil {
		who, ok = p.Proxy.who(r)
	}
	if !ok && p.Provider != nil {
		who, ok = p.Provider.who(r)
	}
	return who, ok
}

// Serve handles the sign-in pages, and reports whether it wrote a response. If a
// sign-in fails, it writes nothing and returns the reason as problem.
func (p *Config) Serve(w http.ResponseWriter, r *http.Request, page string) (served bool, problem error) {
	if p.Provider == nil || r.Method != http.MethodGet {
		return false, nil
	}
	switch page {
	case StartPage:
		problem = p.Provider.start(w, r)
	case donePage:
		problem = p.Provider.done(w, r, p.groupSubjects())
	default:
		return false, nil
	}
	return problem == nil, problem
}

// HasSession reports whether a request has the cookie of an OpenID Connect session, valid or not.
func HasSession(r *http.Request) bool {
	_, err := r.Cookie(sessionCookie)
	return err == nil
}

// SignOut deletes that cookie. The user stays signed in at the provider.
func SignOut(w http.ResponseWriter) { deleteCookie(w, sessionCookie) }

// At returns the host of the OpenID Connect provider, or "" if there is none.
func (p *Config) At() string {
	if p == nil || p.Provider == nil {
		return ""
	}
	at, err := url.Parse(p.Provider.Issuer)
	if err != nil {
		return ""
	}
	return at.Host
}

// Rule returns the first rule that matches a user. ok is false if none does.
func (p *Config) Rule(who Person) (r Rule, ok bool) {
	i := slices.IndexFunc(p.Rules, func(r Rule) bool { return subjectOf(r.Who).matches(who) })
	if i < 0 {
		return r, false
	}
	return p.Rules[i], true
}
