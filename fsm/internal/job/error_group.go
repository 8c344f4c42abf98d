package job

import (
	"strings"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/meta"
)

// Fingerprints tell email addresses apart, so one cause can have a fingerprint for each customer.
// They cannot change: a script that passes one job's fingerprint to a filter must not reach the jobs
// of other customers. So an error with an address also has a group. Only lists for people to read
// show the group, and filters accept both.

// addressMark replaces an address. It never occurs in UTF-8, so the group of an error with an
// address is not the fingerprint of another error, which a filter would then select too.
const addressMark = 0xfe

const (
	maxLocalPart = 64  // bytes before the @, as in RFC 5321
	maxURLPrefix = 256 // bytes that are searched for the start of a URL
)

// ErrorGroup is like Fingerprint, but from VersionErrorGroups it also ignores email addresses.
// Groups are stored too, so the algorithm must not change within a storage format.
func ErrorGroup(e *fsmpb.Error, version uint32) uint64 {
	message := e.GetMessage()
	if version < meta.VersionErrorGroups || !strings.Contains(message, "@") {
		return Fingerprint(e)
	}
	var b strings.Builder
	for at := 0; at < len(message); {
		n, variable := nextToken(message[at:])
		switch address := addressLength(message, at); {
		case address > 0:
			n = address
			b.WriteByte(addressMark)
		case variable:
			b.WriteByte('#')
		default:
			b.WriteString(message[at : at+n])
		}
		at += n
	}
	return hashParts(e.GetType(), b.String(), firstFrame(e.GetStack()))
}

// InErrorGroup reports whether id is the fingerprint or the group of an error.
func InErrorGroup(e *fsmpb.Error, id uint64, version uint32) bool {
	return id == Fingerprint(e) || id == ErrorGroup(e, version)
}

// addressLength returns the length of the email address that starts at an offset of s, or 0. Its
// domain must end in a word without digits, unlike the version in "module@v1.2.3".
func addressLength(s string, start int) int {
	if !wordByte(s, start) && s[start] != '_' {
		return 0
	}
	at := start
	for at < len(s) && at-start < maxLocalPart && (wordByte(s, at) || strings.IndexByte("._%+-='", s[at]) >= 0) {
		at++
	}
	if at == len(s) || s[at] != '@' || inURLAuthority(s[:start]) {
		return 0
	}
	labels := 0
	last := ""
	for wordByte(s, at+1) && (labels == 0 || s[at] == '.') {
		end := at + 1
		for wordByte(s, end) || (end < len(s) && s[end] == '-') {
			end++
		}
		labels++
		last = s[at+1 : end]
		at = end
	}
	if labels < 2 || (strings.ContainsAny(last, "0123456789") && !strings.HasPrefix(last, "xn--")) {
		return 0
	}
	return at - start
}

// inURLAuthority reports whether what follows a text is the user or password of a URL. The host
// after it names a service, whose errors must stay apart from those of another.
func inURLAuthority(before string) bool {
	before = before[max(0, len(before)-maxURLPrefix):]
	return strings.HasSuffix(before[:strings.LastIndexAny(before, "/ \t\n")+1], "://")
}
