package inbound

import (
	"bytes"
	"encoding/json"
	"mime"
	"net/http"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/dag/portable"
	"github.com/fanfold/fanfold/fsm"
)

// drainMax is how much of an oversized body is read and discarded. A sender that is still writing
// when the connection closes never sees the error response.
const drainMax = 64 << 20

// smallBody is the size up to which a body is read without a slot. It costs about as much as its
// connection.
const smallBody = 64 << 10

// largeBody is the size above which only a few bodies are in memory at once. Anyone can send them,
// because the signature can only be checked afterwards.
const largeBody = 1 << 20

// largeBodies returns how many large bodies may be in memory: one per 256 MiB of the Go memory
// limit, from 1 to 8.
func largeBodies() int64 { return min(max(debug.SetMemoryLimit(-1)>>28, 1), 8) }

// ParsePayload returns the JSON document of a verified body. It runs before the event filter, so
// that even a ping fails for a sender with the wrong format. A 200 would suggest that later events
// are accepted.
func ParsePayload(h http.Header, body []byte) ([]byte, error) {
	body = bytes.TrimPrefix(body, []byte("\xef\xbb\xbf"))
	kind, _, _ := mime.ParseMediaType(h.Get("Content-Type"))
	switch {
	case json.Valid(body) && utf8.Valid(body):
		return body, nil
	case len(bytes.TrimSpace(body)) == 0:
		return nil, convert.Invalid("the body is empty; expected JSON")
	case kind == "application/x-www-form-urlencoded", bytes.HasPrefix(body, []byte("payload=")):
		return nil, convert.Invalid("the body is form-encoded, not JSON: set the webhook's content type to application/json")
	case !utf8.Valid(body):
		at := 0
		for r, n := utf8.DecodeRune(body); r != utf8.RuneError || n > 1; r, n = utf8.DecodeRune(body[at:]) {
			at += n
		}
		return nil, convert.Invalid("the body is not UTF-8 at byte %d: configure the sender to use JSON in UTF-8", at)
	}
	wrong := portable.CheckJSON(body)
	if wrong == nil {
		return nil, convert.Invalid("the body is not JSON: configure the sender to use application/json")
	}
	line, column := portable.Position(body, wrong.Offset)
	return nil, convert.Invalid("the body is not JSON at line %d, column %d: %v", line, column, wrong)
}

// GitHubBodyBytes is the default body limit of a GitHub source. GitHub sends up to 25 MB, and does
// not retry.
const GitHubBodyBytes = 25 << 20

// MatchesFilter applies a source's event filter to a verified webhook.
func MatchesFilter(s *fsm.SourceView, event string, payload []byte) bool {
	github := s.Scheme == fsm.SchemeGitHub
	matches := func(name string) bool {
		return slices.ContainsFunc(s.Events, func(pattern string) bool { return matchWildcards(pattern, name) })
	}
	switch {
	case github && event == "ping": // sent when the webhook is created
		return slices.Contains(s.Events, event)
	case len(s.Events) == 0 || matches(event):
		return true
	case !github:
		return false
	}
	var body struct{ Action string }
	_ = json.Unmarshal(payload, &body) // some events have no action
	return matches(event + "." + body.Action)
}

// matchWildcards reports whether name matches a pattern in which * stands for any text.
func matchWildcards(pattern, name string) bool {
	prefix, pattern, wild := strings.Cut(pattern, "*")
	name, ok := strings.CutPrefix(name, prefix)
	if !ok || !wild {
		return ok && name == ""
	}
	for {
		part, rest, more := strings.Cut(pattern, "*")
		if !more {
			return strings.HasSuffix(name, part)
		}
		if _, name, ok = strings.Cut(name, part); !ok {
			return false
		}
		pattern = rest
	}
}

var githubEvent = regexp.MustCompile(`^[a-z0-9_*]+(\..+)?$`)

// CheckEventFilter rejects a filter that would drop the messages that it seems to select. Their
// sender would get 200 and never repeat them.
func CheckEventFilter(scheme string, events []string) error {
	github := scheme == fsm.SchemeGitHub
	for _, e := range events {
		switch {
		case strings.ContainsAny(e, "?[]{}|") || e != strings.TrimSpace(e):
			return convert.Invalid("invalid event filter %.100q: use an event type without surrounding spaces; the only wildcard is *", e)
		case github && !githubEvent.MatchString(e):
			return convert.Invalid(
				"invalid event filter %.100q: use a GitHub event, such as push, or an event and its action, such as pull_request.opened",
				e)
		}
	}
	return nil
}
