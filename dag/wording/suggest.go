package wording

import (
	"errors"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/fanfold/fanfold/dag"
)

// SuggestField returns a "did you mean" suffix for an unknown-field error of dag.Decode, or "" if
// it has no suggestion.
func SuggestField(err error) string {
	var rejected interface{ UnknownField() string }
	if !errors.As(err, &rejected) || rejected.UnknownField() == "" {
		return ""
	}
	name := rejected.UnknownField()
	var known []string
	fieldsOf(reflect.TypeFor[dag.Graph](), map[reflect.Type]bool{}, &known)
	known = slices.DeleteFunc(known, func(k string) bool { return k == name }) // the name is valid only elsewhere
	if best := Nearest(name, known); best != "" {
		return ": did you mean " + strconv.Quote(best) + "?"
	}
	return ""
}

// fieldsOf collects the JSON field names of a type and of the types that it contains.
func fieldsOf(t reflect.Type, seen map[reflect.Type]bool, names *[]string) {
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice || t.Kind() == reflect.Map {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct || seen[t] {
		return
	}
	seen[t] = true
	for f := range t.Fields() {
		if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); name != "" && name != "-" {
			*names = append(*names, name)
		}
		fieldsOf(f.Type, seen, names)
	}
}

// Nearest returns the element of known of which name is most likely a misspelling, or "" if none is
// similar.
func Nearest(name string, known []string) string {
	best, distance := "", max(2, len(name)/3)+1
	for _, k := range known {
		if n := editDistance(strings.ToLower(name), k); n < distance {
			best, distance = k, n
		}
	}
	if at := slices.IndexFunc(known, func(k string) bool { return strings.Contains(k, strings.ToLower(name)) }); best == "" && len(name) > 3 && at >= 0 {
		best = known[at] // as in since_ms for since
	}
	return best
}

// editDistance returns the Levenshtein distance of a and b. For an a too long to be a name, it
// returns len(a).
func editDistance(a, b string) int {
	if len(a) > 64 {
		return len(a)
	}
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		last := row[0]
		row[0] = i + 1
		for j := range len(b) {
			change := last
			if a[i] != b[j] {
				change++
			}
			last = row[j+1]
			row[j+1] = min(change, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}
