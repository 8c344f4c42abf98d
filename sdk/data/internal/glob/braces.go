package glob

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

const maxAlternatives = 10_000

// ErrTooMany is the error for braces that expand beyond the limit.
var ErrTooMany = errors.New("the braces expand to more than 10,000 patterns")

// expand returns the patterns that lists such as {a,b} and ranges such as {01..12} stand for.
func expand(pattern string) (all []string, _ error) {
	for pending := []string{pattern}; len(pending) > 0; {
		next := pending[len(pending)-1]
		pending = pending[:len(pending)-1]
		before, choices, after := firstBraces(next)
		if choices == nil {
			all = append(all, next)
		}
		if len(all)+len(pending)+len(choices) > maxAlternatives {
			return nil, ErrTooMany
		}
		for _, choice := range choices {
			pending = append(pending, before+choice+after)
		}
	}
	return all, nil
}

// firstBraces finds the first braces that have a comma or a range. Others are literal.
func firstBraces(pattern string) (before string, choices []string, after string) {
	for open := 0; open < len(pattern); open++ {
		if pattern[open] == '\\' {
			open++
		} else if pattern[open] == '{' {
			items, end := splitBraces(pattern[open+1:])
			if len(items) == 1 {
				items = sequence(items[0])
			}
			if items != nil {
				return pattern[:open], items, pattern[open+1+end:]
			}
		}
	}
	return "", nil, ""
}

// splitBraces splits at commas up to the closing brace, and returns the offset after that.
func splitBraces(s string) (items []string, end int) {
	depth, start := 0, 0
	for i := 0; i < len(s); i++ {
		switch c := s[i]; {
		case c == '\\':
			i++
		case c == '{':
			depth++
		case c == '}' && depth > 0:
			depth--
		case c == '}':
			return append(items, s[start:i]), i + 1
		case c == ',' && depth == 0:
			items, start = append(items, s[start:i]), i+1
		}
	}
	return nil, 0
}

var rangeSyntax = regexp.MustCompile(`^(?:(-?\d{1,18})\.\.(-?\d{1,18})|([a-zA-Z])\.\.([a-zA-Z]))(?:\.\.-?(\d{1,18}))?$`)

// sequence expands a range, up to one item beyond the limit. It returns nil for other text.
func sequence(text string) (items []string) {
	m := rangeSyntax.FindStringSubmatch(text)
	if m == nil {
		return nil
	}
	number := func(digits string) int64 {
		n, _ := strconv.ParseInt(digits, 10, 64) // checked by the syntax; 0 if absent
		return n
	}
	from, to, step, width := number(m[1]), number(m[2]), cmp.Or(number(m[5]), 1), 0
	for _, end := range m[1:3] {
		if digits := strings.TrimPrefix(end, "-"); len(digits) > 1 && digits[0] == '0' {
			width = max(len(m[1]), len(m[2]))
		}
	}
	if m[3] != "" {
		from, to = int64(m[3][0]), int64(m[4][0])
	}
	if to < from {
		step = -step
	}
	for i := range min((to-from)/step, maxAlternatives) + 1 {
		if m[3] != "" {
			items = append(items, string(rune(from+i*step)))
		} else {
			items = append(items, fmt.Sprintf("%0*d", width, from+i*step))
		}
	}
	return items
}
