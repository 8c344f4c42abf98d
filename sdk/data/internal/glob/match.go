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
	"regexp"
	"slices"
	"strings"
	"sync"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"
	"mvdan.cc/sh/v3/pattern"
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
func matchName(element, name string) bool {
	if hidden(element, name) {
		return false
	}
	element, name = normalized(element), normalized(name)
	if strings.ContainsAny(element, wildcards) {
		if expression := compile(element); expression != nil {
			return expression.MatchString(name)
		}
	}
	return element == name
}

// normalized composes accents, and gives each byte that is not UTF-8 a private-use character of its
// own, because a regular expression could not tell those bytes apart.
func normalized(name string) string {
	const privateUse = 0x10ff00 - 0x80
	if utf8.ValidString(name) {
		return norm.NFC.String(name)
	}
	var text strings.Builder
	for i, r := range name {
		if r == utf8.RuneError && !strings.HasPrefix(name[i:], "\uFFFD") {
			r = privateUse + rune(name[i])
		}
		text.WriteRune(r)
	}
	return norm.NFC.String(text.String())
}

// unicodeClasses widens the classes that regexp limits to ASCII.
var unicodeClasses = strings.NewReplacer("[:alpha:]", `\pL`, "[:upper:]", `\p{Lu}`, "[:lower:]", `\p{Ll}`,
	"[:alnum:]", `\pL\p{Nd}`, "[:punct:]", `\pP\pS`, "[:graph:]", `\pL\pM\pN\pP\pS`, "[:print:]", `\pL\pM\pN\pP\pS `)

// compiled caches the expressions of elements, since each is matched against every name of a listing.
var compiled = struct {
	sync.Mutex
	all map[string]*regexp.Regexp
}{all: map[string]*regexp.Regexp{}}

// compile returns nil for an element that is not a valid pattern, such as [z-a].
func compile(element string) *regexp.Regexp {
	compiled.Lock()
	defer compiled.Unlock()
	expression, known := compiled.all[element]
	if known {
		return expression
	}
	if text, err := pattern.Regexp(element, pattern.EntireString); err == nil {
		expression, _ = regexp.Compile(unicodeClasses.Replace(text))
	}
	if len(compiled.all) > 2*maxAlternatives {
		clear(compiled.all)
	}
	compiled.all[element] = expression
	return expression
}
