package api

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/fsm"
)

// githubBodyBytes is the default body limit of a GitHub source. GitHub sends up to 25 MB, and only once.
const githubBodyBytes = 25 << 20

// wanted applies a source's event filter to a verified message.
func wanted(s *fsm.SourceView, event string, payload []byte) bool {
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

// checkEventFilter rejects a filter that would drop the messages that it seems to select. Their
// sender would get 200 and never repeat them.
func checkEventFilter(scheme string, events []string, version uint32) error {
	github := scheme == fsm.SchemeGitHub
	for _, e := range events {
		switch {
		case strings.ContainsAny(e, "?[]{}|") || e != strings.TrimSpace(e):
			return invalid("invalid event filter %.100q: use an event type without surrounding spaces; the only wildcard is *", e)
		case github && !githubEvent.MatchString(e):
			return invalid("invalid event filter %.100q: use a GitHub event, such as push, or an event and its action, such as pull_request.opened", e)
		case version < fsm.VersionEventPatterns && (strings.Contains(e, "*") || github && strings.Contains(e, ".")):
			return invalid("the event filter %.100q needs cluster version %d: run `fanfold cluster upgrade finish`", e, fsm.VersionEventPatterns)
		}
	}
	return nil
}
