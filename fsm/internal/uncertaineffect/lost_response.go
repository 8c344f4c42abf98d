package uncertaineffect

import (
	"slices"
	"strings"

	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// Handlers wrap every error in Permanent to say "never retry a payment", which is no claim that
// nothing was paid. So an error that reads like a request without an answer is no rejection. A false
// match costs a lookup, or a compensation that finds nothing to reverse.
//
// The lists in this file decide the effect of log entries, so a change needs a new cluster version.

// lostResponsePhrases are what timeouts, broken connections and gateway errors are called in several
// languages, as spellWords writes them.
var lostResponsePhrases = []string{
	"timeout", "timed out", "timedout", "etimedout", "esockettimedout", "deadline exceeded", "context canceled",
	"eof", "broken pipe", "epipe", "socket hang up", "remote disconnected", "server disconnected",
	"connection reset", "connection closed", "connection aborted", "connection lost", "connreset", "econnreset",
	"econnaborted", "context cancelled", "closed the connection", "closed network connection", "forcibly closed",
	"reset before headers", "goaway",
	"bad gateway", "gateway time out", "service unavailable", "code unavailable",
}

// A gateway's status counts only after one of the words that make it a status. Those from 520 are
// Cloudflare's.
var (
	gatewayStatuses = []string{"502", "503", "504", "520", "522", "524"}
	statusWords     = []string{
		"status", "code", "error", "returned", "responded", "responded with", "response", "http", "http 1 0",
		"http 1 1", "http 2", "http 2 0",
	}
)

// mentionsLostResponse reports whether an error has one of those phrases, in whole words.
func mentionsLostResponse(e *fsmpb.Error) bool {
	words := spellWords(e.GetType()) + "." + spellWords(e.GetMessage())
	has := func(phrase string) bool { return strings.Contains(words, " "+phrase+" ") }
	hasStatus := func(status string) bool {
		introduces := func(word string) bool { return has(word + " " + status) }
		return has(status) && slices.ContainsFunc(statusWords, introduces)
	}
	return slices.ContainsFunc(lostResponsePhrases, has) || slices.ContainsFunc(gatewayStatuses, hasStatus)
}

// spellWords returns the words of a text in lower case, with a space before and after each. The
// names of errors count as their words: ReadTimeout, EOFError and DEADLINE_EXCEEDED have two each. It
// knows only ASCII, because the Unicode tables differ between releases of Go.
func spellWords(text string) string {
	words := []byte{' '}
	endWord := func() {
		if words[len(words)-1] != ' ' {
			words = append(words, ' ')
		}
	}
	for i := range len(text) {
		switch c := text[i]; {
		case isUpper(c):
			if beginsWord(text, i) {
				endWord()
			}
			words = append(words, c-'A'+'a')
		case isLower(c), c >= '0' && c <= '9', c >= 0x80:
			words = append(words, c)
		default:
			endWord()
		}
	}
	endWord()
	return string(words)
}

// beginsWord reports whether the capital at text[i] begins a word within a name.
func beginsWord(text string, i int) bool {
	if i == 0 {
		return false
	}
	endsAcronym := isUpper(text[i-1]) && i+1 < len(text) && isLower(text[i+1])
	return isLower(text[i-1]) || endsAcronym
}

func isUpper(c byte) bool { return c >= 'A' && c <= 'Z' }
func isLower(c byte) bool { return c >= 'a' && c <= 'z' }

// lostResponsesV10 are the parts of texts that cluster version 10 looks for.
var lostResponsesV10 = []string{
	"timeout", "Timeout", "TIMEOUT", "timed out", "Timed out", "TIMEDOUT", "deadline exceeded", "DeadlineExceeded",
	"DEADLINE_EXCEEDED", "context canceled", "EOF", "connection reset", "Connection reset", "ConnectionReset",
	"CONNRESET", "connection closed", "Connection closed", "Connection aborted", "broken pipe", "Broken pipe", "EPIPE",
	"socket hang up",
}

// MentionsLostResponseV10 is the test of cluster version 10, where it decides only about retries.
func MentionsLostResponseV10(e *fsmpb.Error) bool {
	text := e.GetType() + " " + e.GetMessage()
	return slices.ContainsFunc(lostResponsesV10, func(part string) bool { return strings.Contains(text, part) })
}
