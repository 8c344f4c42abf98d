package job

import (
	"strings"
	"unicode/utf8"

	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// Fingerprint returns a hash that groups similar errors: it ignores numbers, IDs, IP addresses and
// quoted text. Fingerprints are stored, so the algorithm must not change within a storage format.
//
// It is the FNV-1a hash of the error's type, its normalized message, and the first function of its
// stack. It is never 0, which in a filter matches any error.
func Fingerprint(e *fsmpb.Error) uint64 {
	return hashParts(e.GetType(), normalizeMessage(e.GetMessage()), firstFrame(e.GetStack()))
}

func hashParts(parts ...string) uint64 {
	h := uint64(14695981039346656037)
	for _, part := range parts {
		for i := range len(part) {
			h = (h ^ uint64(part[i])) * 1099511628211
		}
		h = (h ^ 0xff) * 1099511628211 // separates the parts; 0xff never occurs in UTF-8
	}
	return max(h, 1)
}

// normalizeMessage replaces each quoted text and each word that contains a digit with #. That
// covers numbers, hex strings, ULIDs, UUIDs and IP addresses.
func normalizeMessage(s string) string {
	var b strings.Builder
	for len(s) > 0 {
		n, variable := nextToken(s)
		if variable {
			b.WriteByte('#')
		} else {
			b.WriteString(s[:n])
		}
		s = s[n:]
	}
	return b.String()
}

// nextToken returns the length of the quoted text, word or other byte that s starts with, and
// whether fingerprints ignore it. Precondition: s is not empty.
func nextToken(s string) (n int, variable bool) {
	if c := s[0]; c == '"' || c == '\'' || c == '`' {
		if end := strings.IndexByte(s[1:], c); end >= 0 && (c != '\'' || !wordByte(s, end+2)) {
			return end + 2, true
		}
	}
	n = wordLength(s)
	return max(n, 1), strings.ContainsAny(s[:n], "0123456789")
}

// wordLength returns the length in bytes of the word at the start of s. A word consists of letters
// and digits, and may contain '-' and '_' between them.
func wordLength(s string) (n int) {
	for n < len(s) && (wordByte(s, n) || (n > 0 && (s[n] == '-' || s[n] == '_') && wordByte(s, n+1))) {
		n++
	}
	return n
}

func wordByte(s string, i int) bool {
	if i >= len(s) {
		return false
	}
	c := s[i]
	return ('0' <= c && c <= '9') || ('a' <= c && c <= 'z') || ('A' <= c && c <= 'Z') || c >= utf8.RuneSelf
}

// firstFrame returns the function that panicked in a Go stack trace: the first one after the panic
// call that is not in the runtime. For any other stack trace it returns the normalized first line.
func firstFrame(stack string) string {
	if stack == "" {
		return ""
	}
	lines := strings.Split(stack, "\n")
	if !strings.HasPrefix(lines[0], "goroutine ") {
		return normalizeMessage(lines[0])
	}
	past := false
	for _, line := range lines[1:] {
		name, _, ok := strings.Cut(line, "(0x")
		if !ok {
			name, _, ok = strings.Cut(line, "({")
		}
		if strings.HasPrefix(line, "panic(") {
			past = true
			continue
		}
		if strings.HasPrefix(line, "\t") || strings.HasPrefix(line, "runtime") || !past {
			continue
		}
		if !ok {
			name = strings.TrimSuffix(line, "(...)")
		}
		return name
	}
	return ""
}
