package sso

import (
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"unicode"
)

// Proxy is a trusted reverse proxy that authenticates users and identifies them in headers.
type Proxy struct {
	At     []netip.Prefix // its addresses; the headers are ignored from any other
	User   string         // header with the user's name
	Groups string         // header with the comma-separated groups; "" for none
}

// Limits on the length of a user's name and on the number of groups.
const (
	maxNameLength = 255
	maxGroups     = 1000
)

// isName reports whether text is acceptable as a user name in the audit log.
func isName(text string) bool {
	return text != "" && len(text) <= maxNameLength && !strings.ContainsFunc(text, unicode.IsControl)
}

func (p *Proxy) who(r *http.Request) (who Person, ok bool) {
	if !p.sent(r) {
		return who, false
	}
	names := r.Header.Values(p.User)
	if len(names) != 1 { // a second one may have come from the browser
		return who, false
	}
	who.Name = strings.TrimSpace(names[0])
	if !isName(who.Name) {
		return who, false
	}
	lists := r.Header.Values(p.Groups)
	for group := range strings.SplitSeq(strings.Join(lists, ","), ",") {
		group = strings.TrimSpace(group)
		if group != "" {
			who.Groups = append(who.Groups, group)
		}
		if len(lists) > 1 || len(who.Groups) > maxGroups { // with only some groups, the wrong rule could match
			return Person{}, false
		}
	}
	return who, true
}

// sent reports whether a request came from the proxy.
func (p *Proxy) sent(r *http.Request) bool {
	from, err := netip.ParseAddrPort(r.RemoteAddr)
	return err == nil && slices.ContainsFunc(p.At, func(n netip.Prefix) bool { return n.Contains(from.Addr().Unmap()) })
}

// From returns the client address of a request. For a request from the trusted proxy, that is the
// address in X-Forwarded-For.
func (p *Config) From(r *http.Request) string {
	if p == nil || p.Proxy == nil || !p.Proxy.sent(r) {
		return r.RemoteAddr
	}
	all := strings.Split(strings.Join(r.Header.Values("X-Forwarded-For"), ","), ",")
	// only the last entry was added by the proxy
	if from, err := netip.ParseAddr(strings.TrimSpace(all[len(all)-1])); err == nil {
		return from.String()
	}
	return r.RemoteAddr
}
