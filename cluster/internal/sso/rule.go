package sso

import (
	"fmt"
	"slices"
	"strings"
)

// subject is what a rule matches.
type subject struct {
	kind subjectKind
	name string
}

type subjectKind string

const (
	everyone subjectKind = "everyone"
	user     subjectKind = "user"
	group    subjectKind = "group"
	domain   subjectKind = "domain"
)

func subjectOf(who string) subject {
	prefix, name, prefixed := strings.Cut(who, ":")
	switch kind := subjectKind(prefix); {
	case who == "*":
		return subject{kind: everyone}
	case prefixed && (kind == user || kind == group || kind == domain):
		return subject{kind, name}
	case strings.HasPrefix(who, "*@"):
		return subject{domain, who[len("*@"):]}
	case strings.Contains(who, "@"):
		return subject{user, who}
	}
	return subject{group, who}
}

// checkSubject rejects the left side of a rule that cannot match as its author expects.
func checkSubject(who string) error {
	switch s := subjectOf(who); {
	case !strings.HasPrefix(who, string(s.kind)+":"): // a bare name is taken as it is
	case s.name == "" || s.name != strings.TrimSpace(s.name):
		return fmt.Errorf("expected the name of a %s right after the colon", s.kind)
	case strings.Contains(s.name, "*"), s.kind == domain && strings.Contains(s.name, "@"):
		return fmt.Errorf("expected an exact %s name; domain:example.com matches all of its users, and * everyone", s.kind)
	}
	return nil
}

func (s subject) matches(who Person) bool {
	switch s.kind {
	case user:
		return s.name == who.Name || (strings.Contains(s.name, "@") && lower(s.name) == lower(who.Name))
	case domain:
		return !who.NoDomain && strings.HasSuffix(lower(who.Name), "@"+lower(s.name))
	case group:
		return slices.ContainsFunc(who.Groups, s.matchesGroup)
	}
	return true
}

func (s subject) matchesGroup(name string) bool {
	return s.kind == group && (name == s.name || name == "/"+s.name) // Keycloak sends paths
}

// lower folds only ASCII letters: Unicode folding would equate addresses of different mailboxes.
func lower(text string) string {
	return strings.Map(func(r rune) rune {
		if 'A' <= r && r <= 'Z' {
			return r + 'a' - 'A'
		}
		return r
	}, text)
}

// groupSubjects returns the subjects of the rules that depend on a user's groups.
func (p *Config) groupSubjects() (all []subject) {
	for _, r := range p.Rules {
		if s := subjectOf(r.Who); s.kind == group {
			all = append(all, s)
		}
	}
	return all
}

// Matches describes whom a rule matches, such as "group ops".
func (p *Config) Matches(r Rule) string {
	s := subjectOf(r.Who)
	return strings.TrimSpace(string(s.kind) + " " + s.name)
}
