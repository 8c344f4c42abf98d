package glob

import (
	"errors"

	shell "mvdan.cc/sh/v3/expand"
	"mvdan.cc/sh/v3/syntax"
)

const maxAlternatives = 10_000

// ErrTooMany is the error for braces that expand beyond the limit.
var ErrTooMany = errors.New("the braces expand to more than 10,000 patterns")

// expand returns the patterns that lists such as {a,b} and ranges such as {01..12} stand for.
func expand(pattern string) (all []string, _ error) {
	word := &syntax.Word{Parts: []syntax.WordPart{&syntax.Lit{Value: pattern}}}
	syntax.SplitBraces(word)
	for alternative, err := range shell.BracesSeq(nil, word) {
		if err != nil || len(all) == maxAlternatives {
			return nil, ErrTooMany
		}
		all = append(all, alternative.Lit())
	}
	return all, nil
}
