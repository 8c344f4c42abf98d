// Package inputmatch tests the JSON input of a job against a filter: exact fields, which are safe
// to act on, and words, which only help to look for a job. It has no index and no state.
package inputmatch

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/fanfold/fanfold/dag"
)

// Verdict is the result of a test. The values are ordered, so that min means "and", and max "or".
type Verdict int

const (
	No      Verdict = iota
	Unknown         // it depends on a part of the input that cannot be searched
	Yes
)

const (
	maxFields     = 16
	maxPathBytes  = 255
	maxValueBytes = 1024
	// maxDepth limits the nesting that a test follows, because each level scans its text again.
	maxDepth = 32
)

// Fields is a set of values that an input must have. The zero value matches every input.
type Fields []field

type field struct {
	path   string // keys joined by dots; "" for the input itself
	value  string
	number decimal // zero unless value is a JSON number
}

// ParseFields validates a filter, which maps paths to values.
func ParseFields(values map[string]string) (Fields, error) {
	if len(values) > maxFields {
		return nil, fmt.Errorf("a filter has at most %d fields of the input", maxFields)
	}
	var all Fields
	for _, path := range slices.Sorted(maps.Keys(values)) {
		f, err := parseField(path, values[path])
		if err != nil {
			return nil, fmt.Errorf("input field %.100q: %w", path, err)
		}
		all = append(all, f)
	}
	return all, nil
}

func parseField(path, value string) (field, error) {
	f := field{path: strings.TrimPrefix(path, "."), value: value, number: parseDecimal(value)}
	emptyKey := path != "." && slices.Contains(strings.Split(f.path, "."), "")
	jsonPath := strings.HasPrefix(path, "$.") || strings.Contains(path, "[")
	switch {
	case len(path) > maxPathBytes || len(value) > maxValueBytes:
		return f, fmt.Errorf("a path has at most %d bytes, and a value %d", maxPathBytes, maxValueBytes)
	case emptyKey || jsonPath:
		return f, errors.New("a path is keys joined by dots, such as items.sku, without list positions; " +
			"a single dot is the input itself")
	case strings.TrimSpace(value) == "":
		return f, errors.New("the value is empty")
	}
	return f, nil
}

// Test reports whether a valid JSON document has all the values.
func (all Fields) Test(doc []byte) Verdict {
	verdict := Yes
	for i := 0; i < len(all) && verdict != No; i++ {
		if all[i].absentFrom(doc) {
			return No
		}
		verdict = min(verdict, all[i].in(gjson.ParseBytes(doc), all[i].path, 0))
	}
	return verdict
}

// absentFrom rules out most documents without parsing them. It cannot if the value may be spelled
// in another way: as a number, with escapes, or by a codec.
func (f *field) absentFrom(doc []byte) bool {
	if f.number.valid || bytes.IndexByte(doc, '\\') >= 0 {
		return false
	}
	// The mark is searched from its dollar sign, because braces and quotes are everywhere.
	return !bytes.Contains(doc, []byte(f.value)) && !bytes.Contains(doc, []byte(dag.EncodedMark[len(`{"`):]))
}

// in tests the values at a path below v.
func (f *field) in(v gjson.Result, path string, depth int) Verdict {
	switch {
	case depth > maxDepth || strings.HasPrefix(v.Raw, dag.EncodedMark):
		return Unknown
	case v.IsArray():
		verdict := No
		v.ForEach(func(_, element gjson.Result) bool {
			verdict = max(verdict, f.in(element, path, depth+1))
			return verdict != Yes
		})
		return verdict
	case path == "" && f.equals(v):
		return Yes
	case path != "" && v.IsObject():
		return f.inObject(v, path, depth)
	}
	return No
}

// inObject follows every key with which the path begins. A key may itself contain dots, so that
// paths need no escapes. Of duplicate keys the last counts, as it does for a task's handler.
func (f *field) inObject(object gjson.Result, path string, depth int) Verdict {
	var byKey [maxPathBytes + 1]int8 // verdicts by the length of the key, which identifies it
	object.ForEach(func(key, member gjson.Result) bool {
		rest, begins := strings.CutPrefix(path, key.Str)
		if begins && (rest == "" || rest[0] == '.') {
			byKey[len(key.Str)] = int8(f.in(member, strings.TrimPrefix(rest, "."), depth+1))
		}
		return true
	})
	return Verdict(slices.Max(byKey[:len(path)+1]))
}

// equals never matches null. A script that reads a missing field with jq gets the text "null",
// which would otherwise select every job without a value.
func (f *field) equals(v gjson.Result) bool {
	switch v.Type {
	case gjson.String:
		return v.Str == f.value
	case gjson.Number:
		return v.Raw == f.value || (f.number.valid && parseDecimal(v.Raw) == f.number)
	case gjson.True:
		return f.value == "true"
	case gjson.False:
		return f.value == "false"
	}
	return false
}
