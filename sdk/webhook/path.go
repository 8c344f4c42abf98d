package webhook

import "net/url"

// Path returns the URL path at which a node receives a source's messages. Slashes in names are
// escaped, so "acme/eu" remains one name.
func Path(namespace, source string) string {
	if special(namespace) || special(source) {
		return "/hooks/?" + url.Values{"namespace": {namespace}, "source": {source}}.Encode()
	}
	return "/hooks/" + url.PathEscape(namespace) + "/" + url.PathEscape(source)
}

// special reports whether clients, proxies or net/http treat name specially in a path, even if it
// is escaped.
func special(name string) bool { return name == "." || name == ".." || name == "/" }
