// Package glob finds files by shell patterns, with the same rules on disk and in a bucket.
//
// Patterns are those of bash with globstar. Unlike in a shell, a leading element that names an
// existing file or directory is taken literally, wildcards skip the markers of Hadoop and Spark,
// and composed and decomposed accents are equal.
//
// # Finer points
//
//   - A name that exists is taken literally: if a directory run[1] exists, run[1]/*.txt reads it
//     and not run1. From the first path element with a wildcard on, braces work the other way: they
//     are alternatives, and are taken literally only if those match nothing.
//   - Wildcards and directories skip names that begin with a dot, the markers of Spark, Hadoop and
//     Hive, such as _SUCCESS, _temporary, _committed_* and _metadata, and an export's
//     _skipped.jsonl. Directories and * also skip desktop.ini and Thumbs.db.
//   - Symbolic links are followed, and broken ones are skipped. Below a directory or **, each
//     directory is read once, even if a link also leads to it.
//   - A named pipe is an error, because tasks cannot split it or read it again.
package glob

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
)

const (
	wildcards = `*?[\`
	// special are the characters that can make a name a pattern.
	special = wildcards + "{"
)

// isPattern reports whether a name can match others. That includes one with accents, which macOS
// stores as separate characters and other systems do not.
func isPattern(name string) bool {
	return strings.ContainsAny(name, special) || !norm.NFC.IsNormalString(name) || !norm.NFD.IsNormalString(name)
}

// literalPrefix returns the start that all names which match a pattern have. Braces are text.
func literalPrefix(pattern string) string {
	if i := strings.IndexAny(pattern, wildcards); i >= 0 {
		pattern = pattern[:i]
	}
	for i := 0; i < len(pattern); {
		end := i + max(1, norm.NFC.NextBoundaryInString(pattern[i:], true))
		if pattern[i] != '{' && isPattern(pattern[i:end]) {
			return pattern[:i]
		}
		i = end
	}
	return pattern
}

// SystemFile reports whether path is a file that Windows adds to directories, and that the pattern
// selects only through its directory or a bare wildcard.
func SystemFile(pattern, path string) bool {
	name := path[strings.LastIndexByte(path, '/')+1:]
	if !strings.EqualFold(name, "desktop.ini") && !strings.EqualFold(name, "Thumbs.db") && !strings.HasSuffix(name, ":Zone.Identifier") {
		return false
	}
	last := pattern[strings.LastIndexByte(pattern, '/')+1:]
	return strings.Trim(last, "*.") == "" || (!strings.ContainsAny(last, special) && last != name)
}

// Hadoop, Spark and Hive write marker files with these names next to their output. Other names that
// start with an underscore, such as __init__.py, are ordinary files.
var (
	markers = []string{
		"_SUCCESS", "_temporary", "_metadata", "_common_metadata", "_spark_metadata", "_impala_insert_staging",
		"_skipped.jsonl", // our own list of bad records
	}
	markerPrefixes = []string{"_committed_", "_started_", "__magic", "_tmp.", "_task_tmp."}
)

// hidden reports whether a pattern element must skip name, because it is a dot file or a marker
// that the element does not ask for explicitly.
func hidden(pattern, name string) bool {
	pattern = strings.TrimPrefix(pattern, `\`)
	switch {
	case strings.HasPrefix(name, "."):
		return !strings.HasPrefix(pattern, ".")
	case strings.HasSuffix(name, "_$folder$"), strings.HasSuffix(name, "._COPYING_"):
		return !strings.HasSuffix(pattern, name[len(name)-9:])
	case strings.HasPrefix(name, "_") && !strings.HasPrefix(pattern, "_"):
		return slices.Contains(markers, name) ||
			slices.ContainsFunc(markerPrefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
	}
	return false
}

// elementsOf splits a pattern whose braces are text into path elements. A final slash or ** selects
// all files below.
func elementsOf(pattern string) []string {
	elements := strings.Split(pattern, "/")
	switch last := len(elements) - 1; elements[last] {
	case "", "**":
		elements = append(elements[:last], "**", "*")
	}
	return slices.CompactFunc(elements, func(a, b string) bool { return a == "**" && b == "**" })
}

// matchPath reports whether the elements of a path match those of a pattern.
func matchPath(pattern []string, path string) bool {
	// reached[i]: the path so far matches pattern[:i]. This avoids backtracking over several **.
	reached := make([]bool, len(pattern)+1)
	reached[0] = true
	for name := range strings.SplitSeq(path, "/") {
		for i, element := range pattern {
			reached[i+1] = reached[i+1] || (reached[i] && element == "**")
		}
		reached[len(pattern)] = false
		for i, element := range slices.Backward(pattern) {
			if element == "**" {
				reached[i] = reached[i] && !hidden(element, name)
			} else {
				reached[i+1] = reached[i+1] || (reached[i] && matchName(element, name))
				reached[i] = false
			}
		}
	}
	return reached[len(pattern)]
}

// matchName matches one path element.
func matchName(pattern, name string) bool {
	if hidden(pattern, name) {
		return false
	}
	pattern, name = norm.NFC.String(pattern), norm.NFC.String(name)
	p, n, starP, starN := 0, 0, -1, 0
	for n < len(name) {
		if p < len(pattern) && pattern[p] == '*' {
			p++
			starP, starN = p, n
			continue
		}
		r, size := nextRune(name[n:])
		if width, ok := matchRune(pattern[p:], r); ok {
			p, n = p+width, n+size
			continue
		}
		if starP < 0 {
			return false
		}
		_, size = nextRune(name[starN:])
		starN += size
		p, n = starP, starN
	}
	return strings.Trim(pattern[p:], "*") == ""
}

// nextRune decodes the first rune of s. It maps each invalid byte to a distinct value above
// unicode.MaxRune.
func nextRune(s string) (rune, int) {
	r, size := utf8.DecodeRuneInString(s)
	if r == utf8.RuneError && size == 1 {
		r = unicode.MaxRune + 1 + rune(s[0])
	}
	return r, size
}

// literalRune is like nextRune, but resolves a backslash.
func literalRune(s string) (rune, int) {
	if len(s) > 1 && s[0] == '\\' {
		r, size := nextRune(s[1:])
		return r, size + 1
	}
	return nextRune(s)
}

// matchRune matches the first item of a pattern, and returns that item's length.
func matchRune(pattern string, r rune) (width int, ok bool) {
	switch {
	case pattern == "":
		return 0, false
	case pattern[0] == '?':
		return 1, true
	case pattern[0] == '[':
		if width, ok := matchSet(pattern, r); width > 0 {
			return width, ok
		}
	}
	want, width := literalRune(pattern)
	return width, want == r
}

var classes = map[string]func(rune) bool{
	"alpha": unicode.IsLetter, "upper": unicode.IsUpper, "lower": unicode.IsLower,
	"space": unicode.IsSpace, "cntrl": unicode.IsControl, "print": unicode.IsPrint,
	"digit":  func(r rune) bool { return '0' <= r && r <= '9' },
	"xdigit": func(r rune) bool { return unicode.Is(unicode.ASCII_Hex_Digit, r) },
	"alnum":  func(r rune) bool { return unicode.IsLetter(r) || unicode.IsDigit(r) },
	"blank":  func(r rune) bool { return r == ' ' || r == '\t' },
	"graph":  func(r rune) bool { return r != ' ' && unicode.IsPrint(r) },
	"punct":  func(r rune) bool { return unicode.IsPunct(r) || unicode.IsSymbol(r) },
}

// matchSet matches a bracket expression. Its width is 0 if the bracket is never closed.
func matchSet(pattern string, r rune) (width int, ok bool) {
	i := 1
	negated := i < len(pattern) && (pattern[i] == '!' || pattern[i] == '^')
	if negated {
		i++
	}
	for first := i; i < len(pattern); {
		if pattern[i] == ']' && i > first {
			return i + 1, ok != negated
		}
		if rest, isClass := strings.CutPrefix(pattern[i:], "[:"); isClass {
			if class, _, closed := strings.Cut(rest, ":]"); closed {
				ok = ok || (classes[class] != nil && classes[class](r))
				i += len(class) + len("[::]")
				continue
			}
		}
		low, size := literalRune(pattern[i:])
		high := low
		i += size
		if i+1 < len(pattern) && pattern[i] == '-' && pattern[i+1] != ']' {
			high, size = literalRune(pattern[i+1:])
			i += 1 + size
		}
		ok = ok || (low <= r && r <= high)
	}
	return 0, false
}
