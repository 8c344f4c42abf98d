package jobindex

import (
	"strings"
)

// errorPattern is the filter on the text of errors: the parts between its wildcards, in lower case.
// The nil pattern matches every text.
type errorPattern []string

func parseErrorPattern(text string) (errorPattern, error) {
	if text == "" {
		return nil, nil
	}
	if len(text) > maxErrorText {
		return nil, invalid("error: the text has at most %d bytes", maxErrorText)
	}
	if strings.Trim(fold(text), "* ") == "" {
		return nil, invalid("error: %q would match every error: give a part of its type or message", text)
	}
	return strings.FieldsFunc(fold(text), func(r rune) bool { return r == '*' }), nil
}

// fold ignores case and the kind of white space, because tables and forms show a message in one line.
func fold(text string) string { return strings.Join(strings.Fields(strings.ToLower(text)), " ") }

func (p errorPattern) matches(text string) bool {
	text = fold(text)
	at := 0
	for _, part := range p {
		if at = findWhole(text, part, at); at < 0 {
			return false
		}
	}
	return true
}

// findWhole returns the end of the first occurrence of part at or after from, or -1. It skips an
// occurrence that cuts a number, so that "customer 42" does not select customer 420.
func findWhole(text, part string, from int) (end int) {
	for {
		offset := strings.Index(text[from:], part)
		if offset < 0 {
			return -1
		}
		start := from + offset
		end = start + len(part)
		if !withinNumber(text, start) && !withinNumber(text, end) {
			return end
		}
		from = start + 1
	}
}

func withinNumber(text string, i int) bool {
	return i > 0 && i < len(text) && isDigit(text[i-1]) && isDigit(text[i])
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }
