package embedded

import (
	"cmp"
	"net/http"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/cluster"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

// The handlers do not know the prefix under which they are mounted, and routers differ in whether
// they strip it. So the end of a path selects what is served. That alone would let anyone append
// ui/jobs to a path that the application exempts from its login. Therefore a path that anything in
// front of the handler might have read as a link's or an asset's never leads to a page.

const assetsPath = cluster.DashboardPath + "assets/"

// maxDecodings is how many layers of percent-encoding are removed from a path. Each proxy or router
// may remove one.
const maxDecodings = 4

var percentEncoded = regexp.MustCompile(`%[[:xdigit:]]{2}`)

// linkTarget returns the node's path for the approval link that the last segment of a request's
// path names, or "" if there is no such segment.
func linkTarget(r *http.Request) string {
	_, name := path.Split(path.Clean("/" + r.URL.Path))
	if name == "" {
		return ""
	}
	return wire.AnswerPath + name
}

// dashboardTarget returns the node's path for a request to the dashboard, or "" if there is none.
func dashboardTarget(r *http.Request) string {
	clean := path.Clean("/" + r.URL.Path)
	dir, name := path.Split(clean)
	isRoot := r.URL.Path == "" || strings.HasSuffix(r.URL.Path, "/")
	switch {
	case !isRoot && strings.HasSuffix(dir, wire.AnswerPath):
		return wire.AnswerPath + name
	case !isRoot && strings.HasSuffix(dir, assetsPath):
		return assetsPath + name
	case mayBeExempt(r):
		return ""
	case isRoot && strings.HasSuffix(clean+"/", cluster.DashboardPath):
		return cluster.DashboardPath
	case isRoot:
		return "/"
	case strings.HasSuffix(dir, cluster.DashboardPath):
		return cluster.DashboardPath + name
	}
	return ""
}

// withFinalSlash redirects from /fanfold to /fanfold/, which the dashboard's relative links need.
// http.ServeMux does that itself, but routers such as chi pass both to the handler.
func withFinalSlash(dashboard http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		sent, _, _ := strings.Cut(cmp.Or(r.RequestURI, r.URL.RequestURI()), "?")
		_, name := path.Split(sent)
		if name == "" || !isRead(r) || !mayBeMountPoint(r) || mayBeExempt(r) {
			dashboard.ServeHTTP(w, r)
			return
		}
		w.Header().Set("Location", "./"+name+"/") // relative, because a proxy may add a prefix
		w.WriteHeader(http.StatusFound)
	})
}

// mayBeMountPoint reports whether a request may be for the dashboard's prefix itself. Not every
// router tells. A browser then gets the dashboard, while a program that asks for /fanfold/backup
// must not get a page in place of an error.
func mayBeMountPoint(r *http.Request) bool {
	if r.URL.Path == "" { // all of it was stripped
		return true
	}
	isRoute := strings.HasSuffix(r.Pattern, r.URL.Path)
	return dashboardTarget(r) == "" && (isRoute || strings.Contains(r.Header.Get("Accept"), "text/html"))
}

// mayBeExempt reports whether a request may have passed the application's login as one for an
// approval link or an asset.
func mayBeExempt(r *http.Request) bool {
	routed, ok := segments(r.URL.Path)
	if !ok || hasPublicSegment(routed, 0) {
		return true
	}
	// The login may have seen the path before a router cleaned it or stripped a prefix.
	original, err := url.ParseRequestURI(cmp.Or(r.RequestURI, r.URL.RequestURI()))
	if err != nil {
		return true
	}
	sent, ok := segments(original.Path)
	// The application chose the prefix that it strips, so only the last segment of that counts.
	return !ok || hasPublicSegment(sent, max(0, len(sent)-len(routed)-1))
}

// hasPublicSegment reports whether a segment at or after from is answer, or assets after ui.
func hasPublicSegment(segments []string, from int) bool {
	for i := from; i < len(segments); i++ {
		if strings.EqualFold(segments[i], "answer") {
			return true
		}
		if i > 0 && strings.EqualFold(segments[i-1], "ui") && strings.EqualFold(segments[i], "assets") {
			return true
		}
	}
	return false
}

// segments splits a path as the most lenient proxy would: fully decoded, at slashes and
// backslashes, and without parameters or empty segments. ok is false if the path has a dot segment
// or too many layers of encoding. No browser sends either, and its readers would disagree.
func segments(p string) (all []string, ok bool) {
	for range maxDecodings {
		p = percentEncoded.ReplaceAllStringFunc(p, func(code string) string {
			decoded, _ := url.PathUnescape(code) // the pattern matches only valid codes
			return decoded
		})
	}
	for segment := range strings.FieldsFuncSeq(p, func(r rune) bool { return r == '/' || r == '\\' }) {
		segment, _, _ = strings.Cut(segment, ";")
		if segment != "" {
			all = append(all, segment)
		}
	}
	return all, !percentEncoded.MatchString(p) && !slices.Contains(all, ".") && !slices.Contains(all, "..")
}
