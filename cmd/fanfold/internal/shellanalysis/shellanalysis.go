// Package shellanalysis analyzes the commands of `fanfold map` and `fanfold mapreduce` without
// running them. [Analyze] finds the files and variables that a command names, [Instrument] rewrites
// a shell line so that its exit code can be trusted, and [Prepare] starts scripts as a shell would.
package shellanalysis

import (
	"bytes"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"mvdan.cc/sh/v3/syntax"
)

// IsLine reports whether command contains whitespace, and so must be run by sh.
func IsLine(command string) bool { return strings.ContainsAny(command, " \t\n") }

// Args returns the arguments that run a command.
func Args(command string) []string {
	if IsLine(command) {
		return []string{"sh", "-c", command}
	}
	return []string{command}
}

var (
	shells       = []string{"sh", "bash", "dash", "ash", "ksh", "zsh"}
	scriptOption = regexp.MustCompile(`^-[a-zA-Z]*c[a-zA-Z]*$`)
)

// IsScript reports whether the argument that follows words is the script of `sh -c`.
func IsScript(words []string) bool {
	found := false
	for i, word := range slices.Backward(words) {
		switch {
		case slices.Contains(shells, filepath.Base(word)):
			return found
		case strings.HasPrefix(word, "-"):
			found = found || scriptOption.MatchString(word)
		case i == 0 || !strings.HasPrefix(words[i-1], "-") || !strings.HasSuffix(words[i-1], "o"):
			return false // neither an option nor the value in -o pipefail
		}
	}
	return false
}

// Parse returns nil for a line that is not valid. Bash's syntax includes that of sh. Shells accept
// bytes that are not UTF-8, as in file names, so the tree has a question mark for each.
func Parse(line string) *syntax.File {
	text := []byte(line)
	for i, r := range line {
		if r == utf8.RuneError && !strings.HasPrefix(line[i:], "\uFFFD") {
			text[i] = '?'
		}
	}
	file, err := syntax.NewParser().Parse(bytes.NewReader(text), "")
	if err != nil {
		return nil
	}
	return file
}
