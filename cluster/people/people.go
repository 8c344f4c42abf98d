// Package people knows who looks at the dashboard, where somebody else has signed them in: a proxy before the nodes, or a provider of identities. Their
// names and groups become roles by rules that each node is given.
package people

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/fsm"
)

// Person is somebody who has signed in.
type Person struct {
	Name   string   `json:"name"`
	Groups []string `json:"groups,omitempty"`
	// NoDomain says that nobody has confirmed the domain in Name, so no domain rule matches.
	NoDomain bool `json:"no_domain,omitempty"`
}

// Rule gives a person, or all of a group, a role.
type Rule struct {
	Who        string // user:NAME, group:NAME, domain:NAME or *; a bare name is a user if it has an @, else a group
	Role       fsm.Role
	Namespaces []string // that it holds for; none: all
}

// ParseRule reads WHO=ROLE, or WHO=ROLE:NAMESPACE+NAMESPACE.
func ParseRule(text string) (r Rule, err error) {
	i := strings.LastIndex(text, "=")
	if i <= 0 {
		return r, fmt.Errorf("invalid rule %q: expected WHO=ROLE or WHO=ROLE:NAMESPACE+NAMESPACE, where WHO is user:NAME, group:NAME, domain:NAME or *", text)
	}
	role, namespaces, bounded := strings.Cut(text[i+1:], ":")
	r.Who = text[:i]
	if err := checkSubject(r.Who); err != nil {
		return r, fmt.Errorf("%q: %w", text, err)
	}
	var ok bool
	if r.Role, ok = fsm.ParseRole(role); !ok || r.Role == fsm.RoleWork || r.Role >= fsm.RoleBackup {
		return r, fmt.Errorf("%q: a user's role must be read, submit, operate or admin, not %q", text, role)
	}
	if !bounded {
		return r, nil
	}
	if r.Namespaces = strings.Split(namespaces, "+"); slices.Contains(r.Namespaces, "") {
		return r, fmt.Errorf("%q: a namespace name is empty", text)
	}
	if r.Role == fsm.RoleAdmin {
		return r, fmt.Errorf("%q: the admin role cannot be scoped to namespaces", text)
	}
	return r, nil
}

// People is how they are known, and what they may do.
type People struct {
	Rules    []Rule
	Proxy    *Proxy    // nil: none signs anybody in
	Provider *Provider // nil: the same
	// LegacyRules makes a bare name in a rule match both a user and a group, as in release 0.2.
	LegacyRules bool
}

// Who is the person who makes a request; ok: somebody has signed them in.
func (p *People) Who(r *http.Request) (who Person, ok bool) {
	if p.Proxy != nil {
		who, ok = p.Proxy.who(r)
	}
	if !ok && p.Provider != nil {
		who, ok = p.Provider.who(r)
	}
	return who, ok
}

// Serve answers the pages by which people sign in and out. problem is why somebody could not, and nothing was answered.
func (p *People) Serve(w http.ResponseWriter, r *http.Request, page string) (served bool, problem error) {
	if p.Provider == nil || r.Method != http.MethodGet {
		return false, nil
	}
	switch page {
	case StartPage:
		problem = p.Provider.start(w, r)
	case donePage:
		problem = p.Provider.done(w, r, p.groupSubjects())
	case SignOutPage:
		drop(w, sessionCookie)
		w.Header().Set("Location", "sign-in")
		w.WriteHeader(http.StatusSeeOther)
	default:
		return false, nil
	}
	return problem == nil, problem
}

// At is the host of the provider at which people can sign in; "": there is none.
func (p *People) At() string {
	if p == nil || p.Provider == nil {
		return ""
	}
	at, err := url.Parse(p.Provider.Issuer)
	if err != nil {
		return ""
	}
	return at.Host
}

// Rule is the first one that is about a person; ok: there is one.
func (p *People) Rule(who Person) (r Rule, ok bool) {
	i := slices.IndexFunc(p.Rules, func(r Rule) bool { return subjectOf(r.Who, p.LegacyRules).matches(who) })
	if i < 0 {
		return r, false
	}
	return p.Rules[i], true
}
