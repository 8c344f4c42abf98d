package people

import (
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"unicode"
)

// Proxy is one before the nodes that signs people in, and says by headers who they are.
type Proxy struct {
	At     []netip.Prefix // its addresses: the headers of others count for nothing
	User   string         // header with the name
	Groups string         // header with the groups, with commas between; "": none
}

// personMax bounds a name, and groupsMax how many groups are looked at.
const (
	personMax = 255
	groupsMax = 1000
)

// isName reports whether a text can be a person's name in a record of changes.
func isName(text string) bool {
	return text != "" && len(text) <= personMax && !strings.ContainsFunc(text, unicode.IsControl)
}

func (p *Proxy) who(r *http.Request) (who Person, ok bool) {
	if !p.sends(r) {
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
		if group = strings.TrimSpace(group); group != "" {
			who.Groups = append(who.Groups, group)
		}
		if len(lists) > 1 || len(who.Groups) > groupsMax { // with only some groups, the wrong rule could match
			return Person{}, false
		}
	}
	return who, true
}

// sends reports whether a request has come from the proxy itself.
func (p *Proxy) sends(r *http.Request) bool {
	from, err := netip.ParseAddrPort(r.RemoteAddr)
	return err == nil && slices.ContainsFunc(p.At, func(n netip.Prefix) bool { return n.Contains(from.Addr().Unmap()) })
}

// From is where a request comes from: of one that a trusted proxy has passed on, what that says of it.
func (p *People) From(r *http.Request) string {
	if p == nil || p.Proxy == nil || !p.Proxy.sends(r) {
		return r.RemoteAddr
	}
	all := strings.Split(strings.Join(r.Header.Values("X-Forwarded-For"), ","), ",")
	if from, err := netip.ParseAddr(strings.TrimSpace(all[len(all)-1])); err == nil { // the last one is what the proxy itself has seen
		return from.String()
	}
	return r.RemoteAddr
}
