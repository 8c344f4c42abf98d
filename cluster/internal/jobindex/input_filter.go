package jobindex

import (
	"maps"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/cluster/internal/inputmatch"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

const maxWords = 16

// inputFilter is the part of a query that needs the whole input of each job. Reading that costs
// more than all other conditions, so it comes last.
type inputFilter struct {
	fields inputmatch.Fields
	words  []string // in lower case
	sought string   // one of the values or words, for excerpts
}

func parseInputFilter(r *apiv1.ListJobsRequest) (f inputFilter, err error) {
	if f.fields, err = inputmatch.ParseFields(r.GetWhereInput()); err != nil {
		return f, invalid("%v", err)
	}
	if len(r.GetWords()) > maxWords {
		return f, invalid("a search has at most %d words", maxWords)
	}
	for _, word := range r.GetWords() {
		if word == "" || len(word) > maxText || strings.ContainsRune(word, 0) {
			return f, invalid("a search word must be 1 to %d bytes, without NUL", maxText)
		}
		f.words = append(f.words, strings.ToLower(word))
	}
	if sought := append(slices.Sorted(maps.Values(r.GetWhereInput())), r.GetWords()...); len(sought) > 0 {
		f.sought = sought[0]
	}
	return f, nil
}

// ReadsInputs reports whether the query has a condition on the whole input.
func (f *inputFilter) ReadsInputs() bool { return len(f.fields) > 0 || len(f.words) > 0 }

// testInput applies the conditions on the whole input.
func (f *inputFilter) testInput(c fsm.Candidate) inputmatch.Verdict {
	if !f.ReadsInputs() {
		return inputmatch.Yes
	}
	input, inline := c.Input()
	verdict := f.fields.Test(input)
	if !inline && len(f.fields) > 0 {
		verdict = inputmatch.Unknown
	}
	if verdict == inputmatch.No || len(f.words) == 0 {
		return verdict
	}
	text, whole := inputmatch.Text(string(input))
	for _, word := range f.words {
		switch {
		case strings.Contains(text, word), mentions(c, word):
		case inline && whole:
			return inputmatch.No
		default:
			verdict = inputmatch.Unknown
		}
	}
	return verdict
}

// Excerpt returns about n bytes of a job's input, among them the place that the query has matched.
// It returns "" for an input that is stored as a blob.
func (f *inputFilter) Excerpt(c fsm.Candidate, n int) string {
	input, _ := c.Input()
	return inputmatch.Excerpt(string(input), f.sought, n)
}

// mentions reports whether a text search finds a job. The text must be in lower case.
func mentions(c fsm.Candidate, text string) bool {
	return c.Mentions(text) || (mayBeID(text) && hasID(c.ID, []byte(strings.ToUpper(text))))
}
